/** `meshmq queue declare`, `set`, `unset` and `settings`: the declared settings of queues, and operators' overrides. */
import { type Command, InvalidArgumentError, Option } from 'commander'
import type { Client, QueueChanges } from '../../../client/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import { checkPattern } from '../../../wire/model/name-checks.ts'
import {
  type ChangeableSettings,
  defaultRetryRule,
  isQueueSetting,
  type QueueSettingName,
  queueSettingProblem,
  queueSettings,
  type RetryRule,
} from '../../../wire/model/queue-settings.ts'
import { describeUnknownOption } from '../../config/suggest-option.ts'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { durationIn, withUnit } from '../io/duration.ts'
import { example, printJson, printLine, printNote, printTable } from '../io/output.ts'
import { collect } from '../io/parse.ts'
import { parseSize } from '../io/size.ts'

const all = Object.keys(queueSettings) as QueueSettingName[]
const changeable = all.filter((name) => !queueSettings[name].isFixed) as (keyof ChangeableSettings)[]

const aboutSettings = `
A duration has a unit, as in ttlMs=1h, or is milliseconds. retry=1s,2,1h is the backoff after a failure:
the first delay, the factor by which it grows, and the longest delay. A setting with several fields
can be JSON, as in 'rate={"count":10,"perMs":"1s"}'. setting=null unsets a setting.
results=1h keeps the results of jobs for an hour.`.trim()

/** The flags that `queue declare` shares with `stream declare`, and the setting that each one stands for. */
const sharedFlags: readonly (readonly [flag: string, setting: QueueSettingName, help?: string])[] = [
  ['--max-age <duration>', 'ttlMs', 'messages expire after this time, such as 7d (ttlMs)'],
  ['--max-bytes <size>', 'maxBytes', 'hold this much, such as 500MB; needs --overflow (maxBytes)'],
  ['--max-count <n>', 'maxLength', 'hold this many ready messages; needs --overflow (maxLength)'],
]

/** Adds a hint to commander's error for an unknown option that is the name of a setting, such as `--max-attempts`. */
export function withSettingHint(message: string): string {
  const [, option = ''] = /unknown option '--([\w-]+)/.exec(message) ?? []
  const name = option.replace(/-(\w)/g, (_, letter: string) => letter.toUpperCase())
  return isQueueSetting(name) ? `${message}: settings of queues have no dashes, as in ${name}=VALUE` : message
}

function addDeclareCommand(queue: Command): void {
  const declare = queue
    .command('declare')
    .alias('create')
    .description('create a queue, or change its settings')
    .argument('<name>', 'name of the queue')
    .argument('[setting=value...]', `any of ${all.join(', ')}`, collectSettings(all), {})
    .option('--bind <pattern>', 'store the messages whose topic matches; repeatable', collect)
    .addHelpText(
      'after',
      example(
        "meshmq queue declare billing --bind 'orders.#' --max-age 7d --max-attempts 10",
        `Each setting is also a flag: --max-attempts 10 is the same as maxAttempts=10.\n${aboutSettings}`,
      ),
    )
  const flags = addSettingFlags(declare)
  addSessionOptions(declare).action(
    (name: string, given: QueueChanges, options: SessionOptions & { readonly bind?: readonly string[] }) => {
      const entries = [given, ...flags.map((flag) => declare.getOptionValue(flag) ?? {})].flatMap(Object.entries)
      const repeated = entries.find(([setting], i) => entries.findIndex(([other]) => other === setting) < i)
      if (repeated !== undefined) throw new MeshError('Validation', `the setting ${repeated[0]} is given twice`)
      const { bind = [] } = options
      for (const pattern of bind) checkPattern(pattern)
      return withClient(options, async (client) => {
        await client.queue(name).declare(Object.fromEntries(entries))
        for (const pattern of bind) await client.queue(name).bind(pattern)
        if (entries.length > 0)
          await noteOverrides(
            client,
            name,
            entries.map(([setting]) => setting),
          )
      })
    },
  )
}

async function noteOverrides(client: Client, name: string, settings: readonly string[]): Promise<void> {
  // The change is made, also if the user may not see the queue's stats, or `name` is a pattern.
  const stats = await client
    .queue(name)
    .stats({ consistent: true })
    .catch(() => undefined)
  for (const setting of settings) {
    if (!stats?.overridden?.includes(setting)) continue
    const value = formatSetting(stats[setting as QueueSettingName], setting)
    const source = stats.overriddenBy === undefined ? '' : ` for '${stats.overriddenBy[setting]}'`
    printNote(`an operator's override${source} wins, so ${setting} is ${value}: see 'meshmq queue settings'`)
  }
}

/** Returns the keys under which commander stores the parsed flags. Each parsed value is a `QueueChanges` object. */
function addSettingFlags(command: Command): string[] {
  const flags: typeof sharedFlags = [
    ...sharedFlags,
    ['--overflow <rule>', 'overflow', 'what a full queue does: reject, drop-oldest or reject-dead-letter'],
    ...all
      .filter((name) => name !== 'maxBytes' && name !== 'overflow')
      .map((name) => {
        const value = queueSettings[name].type === 'boolean' ? '[value]' : '<value>'
        return [`--${name.replace(/[A-Z]/g, '-$&').toLowerCase()} ${value}`, name] as const
      }),
  ]
  return flags.map(([flag, setting, help]) => {
    const option = new Option(flag, help).argParser((text) =>
      collectSettings(all)(`${setting}=${flag.startsWith('--max-age') ? withUnit(text) : text}`),
    )
    if (option.optional) option.preset('true')
    command.addOption(option.hideHelp(help === undefined))
    return option.attributeName()
  })
}

export function addSettingCommands(queue: Command): void {
  addDeclareCommand(queue)
  const set = queue
    .command('set')
    .description('override the settings that applications declare')
    .argument('<name>', 'name of a queue, or a pattern of names: * stands for one word, # for any number')
    .argument('<setting=value...>', `any of ${changeable.join(', ')}`, collectSettings(changeable))
    .addHelpText('after', example("meshmq queue set 'billing.#' maxAttempts=10", aboutSettings))
  addSessionOptions(set).action((name: string, settings: QueueChanges, options: SessionOptions) =>
    withClient(options, async (client) => {
      await client.admin.setQueues(name, settings)
      await warnIfMissing(client, name)
    }),
  )
  const unset = queue
    .command('unset')
    .description('remove overrides of `set`; without names, all of them')
    .argument('<name>', 'the same name or pattern as in `set`')
    .argument('[setting...]', `any of ${changeable.join(', ')}`)
    .addHelpText('after', example("meshmq queue unset 'billing.#'"))
  addSessionOptions(unset).action((name: string, settings: typeof changeable, options: SessionOptions) =>
    withClient(options, async (client) => {
      await client.admin.unsetQueues(name, settings.length === 0 ? undefined : settings)
      await noteOverrides(client, name, settings.length === 0 ? changeable : settings)
    }),
  )
  const list = queue
    .command('settings')
    .description('list the overrides of `set`')
    .option('--json', 'print a JSON array')
    .addHelpText('after', example('meshmq queue settings'))
  addSessionOptions(list).action(listSettings)
}

async function listSettings(options: SessionOptions & { readonly json?: boolean }): Promise<void> {
  const overrides = await withClient(options, (client) => client.admin.queueOverrides())
  if (options.json) return printJson(overrides)
  if (overrides.length === 0) return printLine('no settings')
  const rows = overrides.map(({ queues, settings }) => [
    queues,
    Object.entries(settings)
      .map(([name, value]) => `${name}=${formatSetting(value, name)}`)
      .join(' '),
  ])
  await printTable(['QUEUES', 'SETTINGS'], rows)
}

/** Formats the value of a queue setting in the syntax that `meshmq queue declare` accepts. */
export function formatSetting(value: unknown, name?: string): string {
  if (typeof value !== 'object' || value === null) return String(value)
  if (name !== 'retry') return JSON.stringify(value)
  const { initialMs, factor, maxMs } = { ...defaultRetryRule, ...(value as RetryRule) }
  return `${initialMs},${factor},${maxMs}`
}

/** Warns if no queue has this name, which may be a typo. A pattern is not checked: it may be meant for future queues. */
async function warnIfMissing(client: Client, name: string): Promise<void> {
  if (/[*#]/.test(name)) return
  try {
    await client.queue(name).stats({ consistent: true })
  } catch (error) {
    // This lookup only serves a hint. The settings are already stored, so a MeshError must not fail the command.
    if (!(error instanceof MeshError)) throw error
    if (error.code === 'NotFound') printNote(`there is no queue '${name}' yet; it will have the settings`)
  }
}

/** Returns a parser for `name=value` arguments. */
function collectSettings(known: readonly string[]) {
  return (text: string, previous: QueueChanges = {}): QueueChanges => {
    const at = text.indexOf('=')
    if (at < 1) throw new InvalidArgumentError('It must be setting=value.')
    const name = text.slice(0, at)
    if (!isQueueSetting(name)) throw new InvalidArgumentError(`${describeUnknownOption(name, known)}.`)
    if (!known.includes(name)) throw new InvalidArgumentError(`${name} cannot change, so only declare can set it.`)
    const value = valueIn(name, text.slice(at + 1))
    const isUnset = value === null && !queueSettings[name].isFixed
    const problem = isUnset ? undefined : queueSettingProblem(name, value)
    if (problem !== undefined) throw new InvalidArgumentError(`${problem}.`)
    return { ...previous, [name]: value }
  }
}

function valueIn(name: QueueSettingName, text: string): unknown {
  if (text === 'null') return null
  if (text === 'true' || text === 'false') return text === 'true'
  const { type } = queueSettings[name]
  if (text.startsWith('{')) return mapIn(text, type === 'opaque map' || type === 'protocol settings')
  if (type === 'bytes' && /^[\d.]+ ?[a-z]+$/i.test(text)) return parseSize(text)
  if (type === 'dead letters') return text
  if (type === 'retry rule') return retryRuleIn(text)
  if (type === 'result rule') return { ttlMs: fieldIn('ttlMs', numberIn(text)) }
  return fieldIn(name, numberIn(text))
}

/**
 * Parses a setting that is a JSON map, such as `{"topic":"orders.failed"}`. Durations in it are converted to
 * milliseconds, unless the map is opaque to meshmq.
 */
function mapIn(text: string, isOpaque: boolean): unknown {
  try {
    return JSON.parse(text, isOpaque ? undefined : fieldIn)
  } catch (error) {
    if (error instanceof InvalidArgumentError) throw error
    throw new InvalidArgumentError('What begins with { must be JSON.')
  }
}

/** Parses the queue setting `retry` from the text `initialMs,factor,maxMs`. Later numbers may be left out. */
function retryRuleIn(text: string): unknown {
  const [initialMs, factor, maxMs, ...more] = text.split(',').map(numberIn)
  if (more.length > 0) throw new InvalidArgumentError('retry must have three numbers at most: initialMs,factor,maxMs.')
  const given = Object.entries({ initialMs, factor, maxMs }).filter(([, value]) => value !== undefined)
  return Object.fromEntries(given.map(([name, value]) => [name, fieldIn(name, value)]))
}

/** A reviver for JSON.parse. */
function fieldIn(name: string, value: unknown): unknown {
  if (typeof value !== 'string' || !name.endsWith('Ms')) return value
  const ms = durationIn(value)
  if (ms !== undefined) return ms
  throw new InvalidArgumentError(`${name} must be a duration such as 30s or 1h, or whole milliseconds.`)
}

function numberIn(text: string): number | string {
  return /^\d+$/.test(text) ? Number(text) : text
}
