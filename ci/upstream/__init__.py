"""Compare ovnswap's model with a checkout of Kube-OVN. Start reading at :mod:`ci.upstream.checkout`."""
