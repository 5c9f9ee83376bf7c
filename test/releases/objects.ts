/** Keeps the objects of a release's bucket in one file, as JSON with their bodies in base64. */
import { readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { gunzipSync, gzipSync } from 'node:zlib'
import type { MemoryObjectStore } from '../../jepsen-lite/cluster/object-store.ts'

const FILE = 'bucket.json.gz'

export function saveObjects({ objects }: MemoryObjectStore, folder: string): void {
  const bodies = Object.fromEntries([...objects].map(([key, { body }]) => [key, body.toString('base64')]))
  writeFileSync(path.join(folder, FILE), gzipSync(JSON.stringify(bodies), { level: 9 }))
}

/** Returns the body of each object by its key. */
export function loadObjects(folder: string): Map<string, Buffer> {
  const bodies = JSON.parse(gunzipSync(readFileSync(path.join(folder, FILE))).toString()) as Record<string, string>
  return new Map(Object.entries(bodies).map(([key, body]) => [key, Buffer.from(body, 'base64')]))
}
