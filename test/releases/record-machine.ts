/**
 * Records what the machine does with random logs and at its limits, and which Redis commands it knows. The release
 * script runs it in a checkout of the release.
 */
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import process from 'node:process'
import { gzipSync } from 'node:zlib'
import { keyspaceCommands } from '../../node/redis-keyspace/table.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
import { withRandomProducers } from '../machine/kafka/producers/mixed-log.ts'
import { Coverage } from '../machine/random/coverage.ts'
import { directedAt } from '../machine/random/directed.ts'
import { randomFlows } from '../machine/random/flows.ts'
import { type LogEntry, randomLog, randomOf } from '../machine/random/log.ts'
import { withRandomPipelines } from '../machine/redis/mixed-log.ts'
import { applyToBoth, applyWithFewComparisons } from '../machine/support/beside-model.ts'
import { fc } from '../support/property.ts'
import { combinedLog } from './combined-log.ts'
import { type MachineRecord, machineOf, replay } from './machine-record.ts'
import { logsAtLimits, randomResidentLog } from './resident-logs.ts'

const RANDOM_LOGS = 36
const PIPELINE_LOGS = 18
const PRODUCER_LOGS = 12
const FLOW_LOGS = 8
const COMBINED_LOGS = 20
const RESIDENT_LOGS = 24
const DIRECTED_LOGS_MAX = 200
/** The cases of coverage.ts that the record must reach, and that a few random logs would miss. */
const RARE_CASES = /per identity|schedule|delayed exchange|claimed|clocksRead/i
const FROM_THE_START = { index: 1, version: MACHINE_VERSION }

const [target] = process.argv.slice(2)
if (target === undefined) throw new Error('the argument must be the folder for the results')
const records = [
  // Most logs follow the release's newest rules from the start. Every sixth is upgraded on the way.
  ...(await fc.sample(randomLog, { numRuns: RANDOM_LOGS, seed: 41 })).map((log, i) =>
    recordRandom(log, i % 6 === 5 ? 17 + (i % 31) : 1),
  ),
  ...(await Array.fromAsync({ length: COMBINED_LOGS }, async (_, i) => recordOf(await combinedLog(i), FROM_THE_START))),
  ...(await fc.sample(fc.noBias(randomLog), { numRuns: PIPELINE_LOGS, seed: 42 })).map((log) =>
    recordOf(withRandomPipelines(log).entries, FROM_THE_START),
  ),
  ...(await fc.sample(randomLog, { numRuns: PRODUCER_LOGS, seed: 45 })).map((log) =>
    recordOf(withRandomProducers(log, new Set()).entries, FROM_THE_START),
  ),
  ...(await fc.sample(fc.noBias(randomLog), { numRuns: FLOW_LOGS, seed: 44 })).map((log) =>
    recordOf(withRandomPipelines(log, randomFlows(randomOf(log))).entries, FROM_THE_START),
  ),
  ...Array.from({ length: RESIDENT_LOGS }, (_, i) => recordOf(randomResidentLog(i), FROM_THE_START)),
  ...(await logsWithRareCases()).map((log) => recordOf(log, FROM_THE_START)),
  // Their states are large, and the other logs have checkpoints with the same tables.
  ...logsAtLimits().map((log) => ({ ...recordOf(log, FROM_THE_START), checkpoint: undefined })),
]
writeFileSync(path.join(target, 'machine.json.gz'), gzipSync(JSON.stringify(records), { level: 9 }))
writeFileSync(path.join(target, 'keyspace-commands.txt'), `${[...keyspaceCommands.keys()].sort().join('\n')}\n`)

async function logsWithRareCases(): Promise<(readonly Uint8Array[])[]> {
  const coverage = new Coverage()
  const missing = () => [...coverage.missing].filter((text) => RARE_CASES.test(text) && !text.includes('checkpoint'))
  const logs = []
  for (const log of await fc.sample(fc.noBias(randomLog), { numRuns: DIRECTED_LOGS_MAX, seed: 46 })) {
    const wanted = missing()
    if (wanted.length === 0) return logs
    const directed = directedAt(wanted, { log, upgrades: [] }).log
    const applied = applyWithFewComparisons(directed, (_, model) => coverage.seeState(model), [
      { at: 1, version: MACHINE_VERSION },
    ])
    coverage.seeLog(applied)
    if (missing().length < wanted.length) logs.push(applied.entries)
  }
  throw new Error(`no log has reached: ${missing().join(', ')}`)
}

function recordRandom(log: readonly LogEntry[], raisedAt: number): MachineRecord {
  let raise: MachineRecord['raise']
  const { entries } = applyToBoth(
    log,
    ({ version }, _, index) => {
      if (version === MACHINE_VERSION) raise ??= { index, version }
    },
    raisedAt,
  )
  return recordOf(entries, raise)
}

function recordOf(log: readonly Uint8Array[], raise: MachineRecord['raise']): MachineRecord {
  const entries = log.map(base64)
  let checkpoint: MachineRecord['checkpoint']
  let hasUnreadable = false
  const told = replay({ entries, ...(raise && { raise }) }, (index, write) => {
    const chunks = write()
    const isReadable = canRead(chunks)
    // The record keeps the first checkpoint that the release cannot read, or else one from the middle of the log.
    if (!hasUnreadable && (!isReadable || index <= entries.length / 2))
      checkpoint = { index, chunks: chunks.map(base64) }
    hasUnreadable ||= !isReadable
    return isReadable
  })
  return { entries, ...(raise && { raise }), told, ...(checkpoint && { checkpoint }) }
}

function canRead(chunks: readonly Uint8Array[]): boolean {
  try {
    machineOf(chunks)
    return true
  } catch {
    return false
  }
}

function base64(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('base64')
}
