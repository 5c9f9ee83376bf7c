/**
 * The replicated machine must do exactly what each release did, to the byte. The reason is that replicas of different
 * builds work in one cluster, and that each start applies old logs again. A difference here needs a new machine
 * version, never a new record.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { gunzipSync } from 'node:zlib'
import { expect, test } from 'vitest'
import { type MachineRecord, machineOf, replay } from './machine-record.ts'

const LOGS_PER_TEST = 30

/** The logs of each release, in parts. */
const parts = readdirSync(import.meta.dirname).flatMap((release) => {
  const file = path.join(import.meta.dirname, release, 'machine.json.gz')
  if (!existsSync(file)) return []
  const logs = JSON.parse(gunzipSync(readFileSync(file)).toString()) as MachineRecord[]
  return Array.from({ length: Math.ceil(logs.length / LOGS_PER_TEST) }, (_, i) => {
    const first = i * LOGS_PER_TEST
    return { release, first, logs: logs.slice(first, first + LOGS_PER_TEST) }
  })
})

/** Whether the record has the hash of the checkpoint at an index. */
function isHashedIn({ told }: MachineRecord): (index: number) => boolean {
  return (index) => !told.some((line) => line.startsWith(`${index} state -`))
}

test.each(parts)(
  'states, checkpoints and effects are those of release $release, from log $first',
  ({ first, logs }) => {
    for (const [i, log] of logs.entries()) expect(replay(log, isHashedIn(log)), `log ${first + i}`).toEqual(log.told)
  },
)

test.each(parts.filter(({ logs }) => logs.some(({ checkpoint }) => checkpoint)))(
  'a checkpoint of release $release leads to the same last state, from log $first',
  ({ first, logs }) => {
    for (const [i, log] of logs.entries()) {
      // A very short log has no checkpoint in its first half.
      if (log.checkpoint === undefined) continue
      const machine = machineOf(log.checkpoint.chunks.map((chunk) => Buffer.from(chunk, 'base64')))
      const isLast = (index: number) => index === log.entries.length && isHashedIn(log)(index)
      expect(replay(log, isLast, machine).at(-1), `log ${first + i}`).toBe(log.told.at(-1))
    }
  },
)
