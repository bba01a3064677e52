"""The decision whether a node may be stopped or deleted (``ovnswap check stop``)."""
