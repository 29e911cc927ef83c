"""Make the owner's servers act as one store, by the rules of `capsa.core.quorum`.

`servers` tracks who they are. `rounds` exchanges catalog heads and votes with a majority of them. `proposer` has a
commit chosen by such rounds, and `turns` keeps the proposers of different servers from outbidding each other.
"""
