/** What write.js and write-features.js share: the build of this checkout, its nodes, and packing. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import process from 'node:process'
import { pathToFileURL } from 'node:url'
import { gzipSync } from 'node:zlib'

export const [target] = process.argv.slice(2)
if (target === undefined) throw new Error('the argument must be the folder for the results')
const root = path.resolve(import.meta.dirname, '../..')
export const { connect, runLink } = await import(pathToFileURL(path.join(root, 'dist/client/index.js')).href)

const READY_LOOKS_MAX = 300

/** With small files and frequent checkpoints the directories stay small. */
const small = { segmentBytes: 2 * 1024 * 1024, checkpointBytes: 4096, diskReserveBytes: 0, logger: 'warn' }

export function startNode(scratch, id, cluster, options = {}) {
  const config = path.join(scratch, `${id}.json`)
  const own = { id, listen: new URL(cluster[id]).host, dataDir: path.join(scratch, id) }
  writeFileSync(config, JSON.stringify({ ...small, cluster, ...options, ...own }))
  const main = path.join(root, 'dist/node/cli/main.js')
  return spawn(process.execPath, [main, 'start', '--config', config], { stdio: 'inherit' })
}

export async function end(node, signal) {
  const exit = once(node, 'exit')
  node.kill(signal)
  await exit
}

export async function ready(cluster) {
  const isReady = async (url) =>
    (await fetch(`${url.replace('ws', 'http')}/readyz`).catch(() => undefined))?.ok === true
  for (let look = 0; look < READY_LOOKS_MAX; look++) {
    if ((await Promise.all(Object.values(cluster).map(isReady))).every(Boolean)) return
    await new Promise((resolve) => setTimeout(resolve, 100))
  }
  throw new Error('the nodes are not ready')
}

export function pack(from, to) {
  for (const entry of readdirSync(from, { recursive: true, withFileTypes: true })) {
    // LevelDB's lock file and its text log (LOCK, LOG) are not data.
    if (!entry.isFile() || /^LO(CK|G)/.test(entry.name)) continue
    const file = path.join(entry.parentPath, entry.name)
    const packed = path.join(to, `${path.relative(from, file)}.gz`)
    mkdirSync(path.dirname(packed), { recursive: true })
    writeFileSync(packed, gzipSync(readFileSync(file), { level: 9 }))
  }
}
