/** Reads the node identity from the segment headers. Recovery needs this when the log exists but the store is lost. */
import { join } from 'node:path'
import type { Files } from '../files/files.ts'
import { decodeSegmentHeader, type LogIdentity, SEGMENT_HEADER_BYTES, segmentSequence } from '../log/segment.ts'

export async function segmentNames(files: Files, logDirectory: string): Promise<string[]> {
  return (await files.list(logDirectory)).filter((name) => segmentSequence(name) !== undefined)
}

/** Returns the node id and incarnation in the segment headers, or undefined if no header is intact or they disagree. */
export async function readLogIdentity(files: Files, logDirectory: string): Promise<LogIdentity | undefined> {
  let found: LogIdentity | undefined
  for (const name of await segmentNames(files, logDirectory)) {
    const header = await readHeader(files, join(logDirectory, name))
    if (header === undefined || header === 'unknownVersion') continue
    const { nodeId, incarnation } = header.identity
    if (found !== undefined && (found.nodeId !== nodeId || found.incarnation !== incarnation)) return undefined
    found = header.identity
  }
  return found
}

async function readHeader(files: Files, path: string): Promise<ReturnType<typeof decodeSegmentHeader>> {
  const file = await files.open(path)
  try {
    const sector = Buffer.alloc(SEGMENT_HEADER_BYTES)
    await file.read(sector, 0)
    return decodeSegmentHeader(sector)
  } finally {
    await file.close()
  }
}
