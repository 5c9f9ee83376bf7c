/** What a run prints before it begins and when it has ended. The reader need not know Jepsen's terms. */
import path from 'node:path'
import type { Totals } from '../nemesis.ts'
import type { RunOptions } from '../options.ts'
import { recoveryTimesOf } from '../run/recovery.ts'
import type { CommandRecord, NemesisEffect, RunResult } from '../run/result.ts'
import { commandOf } from './command.ts'
import { count, duration, plural } from './html/format.ts'
import { operationsOf } from './operations.ts'
import { type OperationStats, statsOf } from './stats.ts'
import { endOfFaults } from './windows.ts'

const REASONS_SHOWN = 10
/** The summary shows this many of a command's last lines. */
const LINES_SHOWN = 10
const HEADLINES = {
  true: 'VALID: every guarantee that this workload checks has held.',
  false: 'INVALID: a guarantee was violated.',
  unknown: 'UNKNOWN: no violation was found, but the run is inconclusive.',
} as const

export function introductionOf({ settings, workload, unavailable }: RunOptions, folder: string): string {
  const { application, balancer, embedded, nemeses, nodes, seconds, seed } = settings
  const what = application ? 'your application' : `the workload '${workload.name}'`
  const faults = nemeses.length === 0 ? 'without faults' : `with these faults: ${nemeses.join(', ')}`
  return [
    `Running ${what} on ${plural(nodes, embedded ? 'embedded node' : 'node')}${balancer ? ' behind a balancer' : ''} for ${seconds} s (seed ${seed}), ${faults}`,
    ...(application ? [] : [`The workload: ${workload.about}`]),
    ...unavailable.map(({ name, why }) => `The fault '${name}' is left out: ${why}`),
    `Logs and results go to ${folder}`,
  ].join('\n')
}

export function summaryOf(result: RunResult, folder: string): string {
  const { valid, reasons, bite } = result.verdict
  const shown = reasons.slice(0, REASONS_SHOWN)
  if (reasons.length > REASONS_SHOWN) shown.push(`and ${reasons.length - REASONS_SHOWN} more`)
  const stats = statsOf(result.history, operationsOf(result.history), endOfFaults(result))
  // The other rows count the events of consumers, whose names mean something only to the checkers.
  const calls = stats.filter(({ ok, fail, info }) => ok + fail + info > 0)
  const { commands = [] } = result
  const hasPassed = commands.length > 0 && valid === true
  // A failure under faults is common, so the output of `--run` matters only if it kept the check from running.
  const hasChecked = commands.at(-1)?.starts !== 0
  const telling = hasChecked ? commands.slice(-1) : commands.filter(({ failures }) => failures > 0)
  return [
    section(hasPassed ? 'VALID: your check has passed.' : HEADLINES[`${valid}`], shown),
    ...telling.map(lastOutput),
    commands.length > 0 && section('Your commands:', commands.slice(0, -1).map(commandLine)),
    bite.length > 0 && section('Faults that were injected:', bite.map(faultLine)),
    calls.length > 0 && commands.length === 0 && section('What the clients did:', calls.map(operationLine)),
    recoveryText(result),
    `Report, with charts and all counts: ${path.join(folder, 'report.html')}\nRepeat this run: ${commandOf(result.settings)}`,
  ]
    .filter(Boolean)
    .join('\n\n')
}

function section(heading: string, lines: readonly string[]): string {
  return [heading, ...lines].join('\n  ')
}

function lastOutput({ name, lines }: CommandRecord): string | false {
  const texts = lines.filter(({ isNote }) => !isNote).map(({ text }) => text)
  return texts.length > 0 && section(`The last output of ${name}:`, texts.slice(-LINES_SHOWN))
}

function commandLine({ name, command, starts, kills, failures }: CommandRecord): string {
  return `${name} (${command}): ${plural(starts, 'start')}, ${plural(kills, 'kill')}, ${plural(failures, 'failure')}`
}

function faultLine({ nemesis, faults, done }: NemesisEffect): string {
  const effects = effectsText(done)
  return `${nemesis}: ${plural(faults, 'time')}${effects && ` (${effects})`}`
}

/** Turns `{ bytesDropped: 4096 }` into `bytes dropped: 4,096`. */
function effectsText(done: Totals): string {
  return Object.entries(done)
    .filter(([, value]) => value > 0)
    .map(([name, value]) => `${name.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`)}: ${count(value)}`)
    .join(', ')
}

function operationLine({ f, ok, fail, info }: OperationStats): string {
  const outcomes = [`${count(ok)} succeeded`]
  if (fail > 0) outcomes.push(`${count(fail)} failed without effect`)
  if (info > 0) outcomes.push(`${count(info)} timed out or lost the connection, and may have taken effect`)
  return `${f}: ${outcomes.join('; ')}`
}

function recoveryText({ faults }: RunResult): string | undefined {
  const recovery = recoveryTimesOf(faults)
  if (recovery === undefined) return undefined
  const { medianMs, longestMs, longestAfter } = recovery
  return section('Time from the end of a fault until clients were served again:', [
    `median ${duration(medianMs)}, longest ${duration(longestMs)} (after '${longestAfter}')`,
  ])
}
