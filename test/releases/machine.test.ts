// @needs large-state
/**
 * The replicated machine must do exactly what each release did, to the byte. The reason is that replicas of different
 * builds work in one cluster, and that each start applies old logs again. A difference here needs a new machine
 * version, never a new record.
 */
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { gunzipSync } from 'node:zlib'
import { expect, test } from 'vitest'
import { runs } from '../support/property.ts'
import { type MachineRecord, machineOf, replay } from './machine-record.ts'
import { NEWEST_RELEASE, RELEASES } from './releases.ts'

const LOGS_PER_TEST = 30

/** The numbered logs of each release, in parts. Of the releases before the newest, `runs` takes a sample of all kinds. */
const parts = RELEASES.flatMap(({ release }) => {
  const file = path.join(import.meta.dirname, release, 'machine.json.gz')
  const all = JSON.parse(gunzipSync(readFileSync(file)).toString()) as MachineRecord[]
  const stride = release === NEWEST_RELEASE.release ? 1 : Math.floor(all.length / runs(all.length))
  const logs = [...all.entries()].filter(([number]) => number % stride === 0)
  return Array.from({ length: Math.ceil(logs.length / LOGS_PER_TEST) }, (_, i) => {
    const part = logs.slice(i * LOGS_PER_TEST, (i + 1) * LOGS_PER_TEST)
    return { release, first: part[0]![0], logs: part }
  })
})

/** Whether the record has the hash of the checkpoint at an index. */
function isHashedIn({ told }: MachineRecord): (index: number) => boolean {
  return (index) => !told.some((line) => line.startsWith(`${index} state -`))
}

test.each(parts)('states, checkpoints and effects are those of release $release, from log $first', ({ logs }) => {
  for (const [number, log] of logs) expect(replay(log, isHashedIn(log)), `log ${number}`).toEqual(log.told)
})

test.each(parts.filter(({ logs }) => logs.some(([, { checkpoint }]) => checkpoint)))(
  'a checkpoint of release $release leads to the same last state, from log $first',
  ({ logs }) => {
    for (const [number, log] of logs) {
      // A very short log has no checkpoint in its first half.
      if (log.checkpoint === undefined) continue
      const machine = machineOf(log.checkpoint.chunks.map((chunk) => Buffer.from(chunk, 'base64')))
      const isLast = (index: number) => index === log.entries.length && isHashedIn(log)(index)
      expect(replay(log, isLast, machine).at(-1), `log ${number}`).toBe(log.told.at(-1))
    }
  },
)
