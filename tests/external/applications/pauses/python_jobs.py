"""Jobs that keep their connections between calls, and return their process id."""

import os
from functools import cache

import aiohttp
import asyncpg
import httpx
import requests
import stint
from psycopg_pool import ConnectionPool

job = stint.job(reuse=100)
pools = {}


@cache
def shared(create):
    return create()


@job
def with_requests(url: str, database: str) -> int:
    shared(requests.Session).post(url, data="x").raise_for_status()
    return os.getpid()


@job
def with_httpx(url: str, database: str) -> int:
    shared(httpx.Client).post(url, content="x").raise_for_status()
    return os.getpid()


@job
async def with_async_httpx(url: str, database: str) -> int:
    (await shared(httpx.AsyncClient).post(url, content="x")).raise_for_status()
    return os.getpid()


@job
async def with_aiohttp(url: str, database: str) -> int:
    async with shared(aiohttp.ClientSession).post(url, data="x") as response:
        response.raise_for_status()
    return os.getpid()


@job
async def with_asyncpg(url: str, database: str) -> int:
    if database not in pools:
        pools[database] = await asyncpg.create_pool(database, min_size=1)
    await pools[database].fetchval("select 1")
    return os.getpid()


@job
def with_psycopg(url: str, database: str) -> int:
    if database not in pools:
        # Without `check`, this pool returns closed connections in any program.
        pools[database] = ConnectionPool(database, min_size=1, open=True, check=ConnectionPool.check_connection)
    with pools[database].connection() as connection:
        connection.execute("select 1")
    return os.getpid()
