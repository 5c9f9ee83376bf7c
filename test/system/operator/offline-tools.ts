/** Runs the product's tools for stopped nodes on simulated directories. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { restore } from '../../../node/backup/restore.ts'
import { backupOfStorage } from '../../../node/backup/stopped-node.ts'
import { GROUP } from '../../../node/core/core.ts'
import { walDefaults } from '../../../node/storage/wal-options.ts'
import type { Clock } from '../../../raft/index.ts'
import { NodeClock } from '../../simulation/node-clock.ts'
import { SimulatedFiles } from '../../simulation/simulated-files.ts'
import { SimulatedStore } from '../../simulation/simulated-store.ts'
import { DataDirectory, type DirectoryImage } from '../data-directory.ts'
import type { Site } from './site.ts'
import type { World } from './world.ts'

const LOG_SEGMENT_BYTES = 96 * 1024

export async function collect(parts: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const all: Uint8Array[] = []
  for await (const part of parts) all.push(part)
  return Buffer.concat(all)
}

export async function* partsOf(file: Uint8Array): AsyncGenerator<Uint8Array> {
  yield file
}

/** `meshmq backup --data`. */
export async function backUpDirectory(
  { scheduler, random, program }: World,
  id: string,
  image: DirectoryImage,
  flags: { readonly refer: boolean; readonly acceptLoss: boolean },
): Promise<Buffer> {
  const clock = new NodeClock(scheduler, 0, 1)
  const disk = new DataDirectory(id, scheduler, random.fork(), (callback) => clock.run(callback))
  disk.load(image)
  const common = { clock, wallNow: Date.now }
  const storage = await disk.open({ ...common, program, segmentBytes: LOG_SEGMENT_BYTES, alone: false, onFailure() {} })
  return collect(backupOfStorage({ ...common, ...flags, storage, dataDir: '/', group: GROUP, release: 'simulated' }))
}

/** No time passes on this clock, and its timers are due at once. */
const instantClock: Clock = {
  now: () => 0,
  defer: queueMicrotask,
  setTimer(_, callback) {
    let isCancelled = false
    queueMicrotask(() => isCancelled || callback())
    return () => {
      isCancelled = true
    }
  },
}

/** `meshmq restore` for each node. It needs a real directory and a real backup file, but writes to simulated files. */
export function restoreSite(world: World, { nodes }: Site, backup: Uint8Array): Promise<void> {
  const domain = `restore${world.counts.restores}`
  return world.offline(() => restoreNodes(nodes, backup, world.random, domain))
}

export async function restoreNodes(
  nodes: Site['nodes'],
  backup: Uint8Array,
  random: World['random'],
  domain: string,
): Promise<void> {
  const cluster = Object.fromEntries(nodes.map(({ id }) => [id, `ws://${id}.${domain}:7101`]))
  const dataDir = mkdtempSync(path.join(os.tmpdir(), 'meshmq-sim-'))
  // A restore ignores hidden files.
  const file = path.join(dataDir, '.backup')
  // A restore has no option for the size of the log's files, and each later start would scan their zeros.
  const defaults = { ...walDefaults }
  try {
    Object.assign(walDefaults, { segmentBytes: LOG_SEGMENT_BYTES })
    writeFileSync(file, backup)
    for (const node of nodes) {
      const disk = { random: random.fork(), schedule: (_: number, done: () => void) => queueMicrotask(done) }
      const [files, store, lock] = [new SimulatedFiles(disk), new SimulatedStore(disk), new SimulatedStore(disk)]
      const openStore = (directory: string) => (directory.endsWith('lock') ? lock : store).open()
      files.addDirectory(dataDir)
      const ports = { files, openStore, clock: instantClock, wallNow: Date.now }
      await restore({ ...ports, file, id: node.id, cluster, dataDir, group: GROUP })
      const moved = [...files.image()].map(([name, bytes]) => [name.slice(dataDir.length), bytes] as const)
      node.disk.load({ files: new Map(moved), store: store.image(), incarnations: 0 })
    }
  } finally {
    Object.assign(walDefaults, defaults)
    rmSync(dataDir, { recursive: true })
  }
}
