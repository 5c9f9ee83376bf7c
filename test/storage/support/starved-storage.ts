/**
 * Writes to a log and a store while the process has no descriptor left, and prints the result. It must run with a low
 * limit of open files.
 */
import { closeSync, openSync } from 'node:fs'
import { join } from 'node:path'
import { systemClock } from '../../../node/base/clock.ts'
import { nodeFiles } from '../../../node/storage/files/node-files.ts'
import { retryingFiles } from '../../../node/storage/files/retrying-files.ts'
import { ShortageRetry } from '../../../node/storage/files/shortage-retry.ts'
import { LevelStore } from '../../../node/storage/store/level-store.ts'
import { Wal } from '../../../node/storage/wal.ts'
import { EntryType } from '../../../raft/index.ts'
import { group, identity } from './world.ts'

/** More than LevelDB holds in memory, so that it begins new files, and enough for several segments of the log. */
const PIECES = 60
const PIECE_BYTES = 128 * 1024
/** Attempts that fail before the shortage ends. */
const ATTEMPTS = 3

export interface Result {
  readonly failedAttempts: number
  /** How many entries and values are there in the end, as they were written. */
  readonly entries: number
  readonly values: number
}

/** Takes every descriptor that is left. Returns a function that gives them back. */
function takeAll(): () => void {
  const taken: number[] = []
  try {
    for (;;) taken.push(openSync('/dev/null', 'r'))
  } catch {
    return () => {
      for (const descriptor of taken.splice(0)) closeSync(descriptor)
    }
  }
}

export async function writeStarved(folder: string): Promise<void> {
  let failedAttempts = 0
  let giveBack = () => {}
  const onShortage = () => {
    if (++failedAttempts % ATTEMPTS === 0) giveBack()
  }
  const shortageRetry = new ShortageRetry({ clock: systemClock, onShortage })
  shortageRetry.serve()
  const files = retryingFiles(nodeFiles, shortageRetry)
  const store = await LevelStore.open({ files, directory: join(folder, 'store'), shortageRetry })
  const wal = await Wal.open({
    files,
    directory: join(folder, 'wal'),
    identity,
    clock: systemClock,
    segmentBytes: 1 << 20,
  })
  const log = wal.group(group)
  const piece = (n: number) => Buffer.alloc(PIECE_BYTES, `${n};`)

  giveBack = takeAll()
  for (let n = 1; n <= PIECES; n++) {
    if (n % (PIECES / 4) === 0) {
      giveBack()
      giveBack = takeAll()
    }
    await store.write({ puts: [[`piece/${n}`, piece(n)]] })
  }
  giveBack()
  giveBack = takeAll()
  for (let n = 1; n <= PIECES; n++) {
    await log.append({ entries: [{ index: n, term: 1, type: EntryType.command, data: piece(n) }] })
  }
  giveBack()

  let values = 0
  for (let n = 1; n <= PIECES; n++) if (piece(n).equals((await store.get(`piece/${n}`)) ?? Buffer.alloc(0))) values++
  let entries = 0
  while (entries < PIECES) {
    const [entry] = await log.read(entries + 1, PIECE_BYTES)
    if (entry === undefined || !piece(entries + 1).equals(entry.data)) break
    entries++
  }
  await wal.close()
  await store.close()
  console.log(JSON.stringify({ failedAttempts, entries, values } satisfies Result))
}
