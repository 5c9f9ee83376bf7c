/**
 * Flips bits in the log and the stream segments of one node, or in the tables of its store, which hold the checkpoints.
 * The node may be running or down.
 *
 * A node may report that it has recovered long before it reads a damaged page of a stream. So each page may be damaged
 * on one node only: a page that all nodes lack is a legitimate loss.
 */
import { existsSync } from 'node:fs'
import { rename } from 'node:fs/promises'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { flipLogBits, flipStoreBits, flipStreamBits } from '../../files/damage.ts'
import type { FaultTarget, Nemesis, OwnEndings } from '../../nemesis.ts'
import { damageFault } from './damage.ts'
import { smallFiles } from './full-disk.ts'

const HOLD_MS_MIN = 50
const HOLD_MS_MAX = 4_000
const FLIPS_MAX = 8
/** How long a starting node may take to open its LevelDB store. */
const OPENING_MS = 10_000
const POLL_MS = 50
/** The exits to expect when LevelDB's files are corrupt: LevelDB itself crashes, or reports the corruption. */
const corruptStore: OwnEndings = { codes: ['StorageFailed', 'StoreDamaged'], signals: ['SIGABRT', 'SIGSEGV'] }

export const bitFlip: Nemesis = {
  name: 'bit-flip',
  about: "flip bits in the log, the streams or the store of a node, running or not; only a minority's",
  // Small files, so that even a short run has old segments and checkpoints.
  launch: { nodeOptions: smallFiles },
  draw(random, nodes) {
    const rng = random.fork(`flips ${random.next()}`)
    const node = random.pick(nodes)
    const flips = random.between(1, FLIPS_MAX)
    const isLog = random.chance(0.7)
    const holdMs = random.between(HOLD_MS_MIN, HOLD_MS_MAX)
    const counter = 'flippedBits'
    if (!isLog) {
      const inflict = (dataDir: string) => flipStoreBits(dataDir, flips, rng)
      return damageFault({
        name: `${flips} bits in the store of`,
        node,
        holdMs,
        counter,
        inflict,
        start: startWithoutStore,
      })
    }
    const whileRunning = random.chance(0.5)
    const isOwnPage = (page: number) => nodes[page % nodes.length] === node
    const inflict = (dataDir: string) => {
      const [log, streams] = [flipLogBits(dataDir, flips, rng), flipStreamBits(dataDir, flips, rng, isOwnPage)]
      return log && streams
        ? { what: `${log.what}; ${streams.what}`, bytes: log.bytes + streams.bytes }
        : (log ?? streams)
    }
    const name = `${flips} bits in the log of${whileRunning ? ' the running' : ''}`
    return damageFault({ name, node, holdMs, counter, inflict, whileRunning })
  },
  checkEffect: ({ flippedBits = 0 }) => (flippedBits > 0 ? undefined : 'no bit was flipped'),
}

/**
 * Starts a node whose store is corrupt. LevelDB may then crash at each start. In that case this function follows the
 * procedure in docs/operations/recovery.md: it moves the store aside.
 */
async function startWithoutStore(target: FaultTarget, node: string): Promise<string> {
  // The node may crash for as long as it has the corrupt store, since LevelDB may read the damaged part at any time.
  const expected = target.expectEnd(node, corruptStore)
  await target.start(node)
  const deadline = performance.now() + OPENING_MS
  while (performance.now() < deadline && target.isRunning(node)) {
    if (await target.ready(node, POLL_MS)) break
  }
  if (expected.count === 0) return ''
  await target.whileDown(node, async () => {
    const store = path.join(target.dataDir(node), 'store')
    // Another fault may have emptied the directory meanwhile.
    if (existsSync(store)) await rename(store, `${store}-aside-${Date.now()}`)
    expected.over()
  })
  await sleep(POLL_MS)
  await target.start(node)
  return ', which crashed in LevelDB and was started again without its store'
}
