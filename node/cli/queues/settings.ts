/** `meshmq queue declare`, `set`, `unset` and `settings`: the settings of queues, by programs and by operators. */
import { type Command, InvalidArgumentError } from 'commander'
import type { Client, QueueChanges } from '../../../client/index.ts'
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
import { example, printJson, printLine, printNote, printTable } from '../io/output.ts'

const all = Object.keys(queueSettings) as QueueSettingName[]
const changeable = all.filter((name) => !queueSettings[name].isFixed) as (keyof ChangeableSettings)[]

const aboutSettings = `
retry=1000,2,3600000 is the first pause after a failure in milliseconds, the factor by which
it grows, and the longest pause. A setting with several fields can be JSON, as in
'rate={"count":10,"perMs":1000}'. setting=null takes a setting back.`.trim()

/** Explains the refusal of an option such as `--max-attempts` whose name is that of a setting. */
export function withSettingHint(refusal: string): string {
  const [, option = ''] = /unknown option '--([\w-]+)/.exec(refusal) ?? []
  const name = option.replace(/-(\w)/g, (_, letter: string) => letter.toUpperCase())
  return isQueueSetting(name) ? `${refusal}: settings of queues have no dashes, as in ${name}=VALUE` : refusal
}

export function addSettingCommands(queue: Command): void {
  const declare = queue
    .command('declare')
    .alias('create')
    .description('create a queue, or change its settings')
    .argument('<name>', 'name of the queue')
    .argument('[setting=value...]', `any of ${all.join(', ')}`, collectSettings(all), {})
    .addHelpText('after', example('meshmq queue declare billing maxAttempts=10 retry=1000,2,3600000', aboutSettings))
  addSessionOptions(declare).action((name: string, settings: QueueChanges, options: SessionOptions) =>
    withClient(options, (client) => client.queue(name).declare(settings)),
  )
  const set = queue
    .command('set')
    .description('set settings that win over those of programs')
    .argument('<name>', 'name of a queue, or a pattern of names: * stands for one word, # for any number')
    .argument('<setting=value...>', `any of ${changeable.join(', ')}`, collectSettings(changeable))
    .addHelpText('after', example("meshmq queue set 'billing.#' maxAttempts=10", aboutSettings))
  addSessionOptions(set).action((name: string, settings: QueueChanges, options: SessionOptions) =>
    withClient(options, async (client) => {
      await client.admin.setQueues(name, settings)
      await noteAbsence(client, name)
    }),
  )
  const unset = queue
    .command('unset')
    .description('take back settings of `set`; without names, all of them')
    .argument('<name>', 'the same name or pattern as in `set`')
    .argument('[setting...]', `any of ${changeable.join(', ')}`)
    .addHelpText('after', example("meshmq queue unset 'billing.#'"))
  addSessionOptions(unset).action((name: string, settings: typeof changeable, options: SessionOptions) =>
    withClient(options, (client) => client.admin.unsetQueues(name, settings.length === 0 ? undefined : settings)),
  )
  const list = queue
    .command('settings')
    .description('list what `set` has set')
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

/** Writes a setting as `declare` reads it. */
export function formatSetting(value: unknown, name?: string): string {
  if (typeof value !== 'object' || value === null) return String(value)
  if (name !== 'retry') return JSON.stringify(value)
  const { initialMs, factor, maxMs } = { ...defaultRetryRule, ...(value as RetryRule) }
  return `${initialMs},${factor},${maxMs}`
}

/** A name without a queue may be mistyped. A pattern may be meant for later queues. */
async function noteAbsence(client: Client, name: string): Promise<void> {
  if (/[*#]/.test(name)) return
  const queues = await client.admin.queues({ consistent: true })
  if (!queues.some(({ queue }) => queue === name))
    printNote(`there is no queue '${name}' yet; it will have the settings`)
}

/** Reads `name=value`, repeatable. */
function collectSettings(known: readonly string[]) {
  return (text: string, previous: QueueChanges = {}): QueueChanges => {
    const at = text.indexOf('=')
    if (at < 1) throw new InvalidArgumentError('It must be setting=value.')
    const name = text.slice(0, at)
    if (!isQueueSetting(name)) throw new InvalidArgumentError(`${describeUnknownOption(name, known)}.`)
    if (!known.includes(name)) throw new InvalidArgumentError(`${name} cannot change, so only declare can set it.`)
    const value = valueIn(name, text.slice(at + 1))
    const isTakenBack = value === null && !queueSettings[name].isFixed
    const problem = isTakenBack ? undefined : queueSettingProblem(name, value)
    if (problem !== undefined) throw new InvalidArgumentError(`${problem}.`)
    return { ...previous, [name]: value }
  }
}

function valueIn(name: QueueSettingName, text: string): unknown {
  if (text === 'null') return null
  if (text === 'true' || text === 'false') return text === 'true'
  const { type } = queueSettings[name]
  if (text.startsWith('{')) return mapIn(text)
  if (type === 'dead letters') return text
  if (type === 'retry rule') return retryRuleIn(text)
  return numberIn(text)
}

/** Reads a map, such as `{"topic":"orders.failed"}`. */
function mapIn(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    throw new InvalidArgumentError('What begins with { must be JSON.')
  }
}

/** Reads `initialMs,factor,maxMs`. Later numbers may be left out. */
function retryRuleIn(text: string): unknown {
  const [initialMs, factor, maxMs, ...more] = text.split(',').map(numberIn)
  if (more.length > 0) throw new InvalidArgumentError('retry must have three numbers at most: initialMs,factor,maxMs.')
  return { initialMs, ...(factor !== undefined && { factor }), ...(maxMs !== undefined && { maxMs }) }
}

function numberIn(text: string): number | string {
  return /^\d+$/.test(text) ? Number(text) : text
}
