/**
 * Up to machine version 5, frames with messages had other forms, which old logs still contain. 56ef0fa7/frames.json.gz
 * has short logs that each end with such a frame, intact or damaged, and what the machine of 0.3.0 did with them.
 */
import { readFileSync } from 'node:fs'
import { gunzipSync } from 'node:zlib'
import { expect, test } from 'vitest'
import { type MachineRecord, replay } from './machine-record.ts'

test('up to version 5, intact and damaged frames of any form have the effects that they had in the release', () => {
  const file = new URL('56ef0fa7/frames.json.gz', import.meta.url)
  const logs = JSON.parse(gunzipSync(readFileSync(file)).toString()) as MachineRecord[]
  expect(logs).toHaveLength(1_000)
  for (const [number, log] of logs.entries()) expect(replay(log, isHashed), `log ${number}`).toEqual(log.told)
})

function isHashed(): boolean {
  return true
}
