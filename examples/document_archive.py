"""A document archive in FastAPI. It streams uploads and downloads in constant memory, and has no access control.

Run `capsa init` once, and `uvicorn document_archive:app` in this folder. Then try
`curl -T contract.pdf http://localhost:8000/documents/`, and `curl -O http://localhost:8000/documents/contract.pdf`.
"""

from contextlib import asynccontextmanager

from fastapi import FastAPI, Request
from fastapi.responses import JSONResponse, StreamingResponse

import capsa
from capsa.errors import CapsaError


@asynccontextmanager
async def lifespan(app):
    async with capsa.AsyncClient() as client:
        yield {"archive": client}


async def explain(request, error):
    status = {"usage": 400, "not_found": 404, "refused": 409}.get(error.kind, 503)
    return JSONResponse({"detail": error.message}, status)


app = FastAPI(lifespan=lifespan, exception_handlers={CapsaError: explain})


@app.put("/documents/{path:path}")
async def upload(path: str, request: Request):
    stored = await request.state.archive.write(f"documents/{path}", request.stream(), new_version=True)
    return {"size": stored.size, "copies": stored.copies.durable}


@app.get("/documents/{path:path}")
async def download(path: str, request: Request):
    file = await request.state.archive.open(f"documents/{path}")
    headers = {"Content-Length": str(file.size), "Content-Disposition": "attachment"}
    return StreamingResponse(file, headers=headers, media_type=file.media_type)
