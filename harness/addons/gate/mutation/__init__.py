"""Mutation testing of procedures: are planted mistakes found?"""
