/** `meshmq dlq`: counts, shows, redrives and deletes dead letters, which are messages that have failed permanently. */

import { type Command, Option } from 'commander'
import type { DeadLetterRef, Step } from '../../../client/chosen-dead-letters.ts'
import type {
  Client,
  DeadLetterCount,
  DeathReason,
  LocatedDeadLetterCount,
  StoredMessage,
  Stream,
  StreamMessage,
} from '../../../client/index.ts'
import { counted } from '../../../wire/counted.ts'
import { MeshError } from '../../../wire/errors.ts'
import { deathReasons } from '../../../wire/frames/deliver.ts'
import { errorLabelOf, errorMatcher } from '../../../wire/model/management/error-groups.ts'
import { DEAD_LETTERS } from '../../../wire/model/names.ts'
import { addSessionOptions, type SessionOptions, withClient, withStoppableClient } from '../connect/connect.ts'
import { confirm } from '../io/confirm.ts'
import { example, printJson, printLine, printNote, printTable } from '../io/output.ts'
import { collectList, parseInteger } from '../io/parse.ts'
import { addPrintOptions, type PrintOptions, printerOf, printStreamMessage } from '../io/print-message.ts'
import { PEEKED_MAX } from '../messages/peek.ts'
import { errorOption, noteErrors, printByError, type Source, withError } from './dlq-errors.ts'
import { describeDeadLetter, errorIn, stackLines } from './message-format.ts'
import { addMovingOptions, withProgress } from './move.ts'

interface DlqOptions extends SessionOptions {
  readonly queue?: string
  readonly error?: string
  readonly json?: boolean
}

export interface Filter {
  readonly origin?: string
  readonly reason?: DeathReason
}

interface ListOptions extends DlqOptions, Filter {
  readonly byError?: boolean
}

interface ShowOptions extends DlqOptions, Filter, PrintOptions {
  readonly max: number
  readonly stack?: boolean
}

interface RedriveOptions extends DlqOptions, Filter {
  readonly id?: readonly string[]
  readonly to?: string
  readonly onChildFailure?: 'continue'
  readonly rate?: number
  readonly yes?: boolean
}

interface PurgeOptions extends DlqOptions, Filter {
  readonly yes?: boolean
}

/** It imports the SDK, which a command loads only when it connects. */
const loadChosen = () => import('../../../client/chosen-dead-letters.ts')

const aboutPurge = `Without --origin and --queue it deletes only those in ${DEAD_LETTERS}.
'meshmq message rm' deletes single ones.`

const aboutRedrive = `Without --id, --origin and --queue it moves only those in ${DEAD_LETTERS}.
Ctrl-C ends the redrive.`

export function addDlqCommands(program: Command): void {
  const dlq = program.command('dlq').description('show, redrive and delete dead letters')
  const list = dlq
    .command('ls')
    .alias('list')
    .description('count dead letters by the queue that they came from, or by error')
    .option('--by-error', 'count them by error, which downloads them')
    .addOption(errorOption().implies({ byError: true }))
    .option('--json', 'print a JSON array')
    .addHelpText('after', example('meshmq dlq ls --by-error --origin billing'))
  addFilter(addQueueOption(list)).action((options: ListOptions) =>
    options.byError ? listErrors(options) : listDeadLetters(options),
  )
  const show = dlq
    .command('show')
    .description('print dead letters with their errors, without consuming them')
    .option('--max <n>', 'maximum number of messages', parseInteger(1, PEEKED_MAX), 10)
    .option('--stack', 'also print the name and the stack trace of each error')
    .addOption(errorOption())
    .addHelpText('after', example('meshmq dlq show --origin billing --max 3', '--queue may also name a stream.'))
  addFilter(addQueueOption(addPrintOptions(show))).action(showDeadLetters)
  const redrive = dlq
    .command('redrive')
    .description('move dead letters back to the queues that they came from')
    .option('--to <queue>', 'move them to this queue instead')
    .addOption(
      new Option('--on-child-failure <action>', 'run the parents in flows although children have failed').choices([
        'continue',
      ]),
    )
    .addOption(
      new Option('--id <id>', 'only the message with this id, without a confirmation; repeatable')
        .argParser(collectList)
        .conflicts('rate'),
    )
    .addOption(errorOption().conflicts(['id', 'rate']))
    .addHelpText('after', example('meshmq dlq redrive --origin billing --rate 100', aboutRedrive))
  addFilter(addQueueOption(addMovingOptions(redrive))).action((options: RedriveOptions) =>
    options.id === undefined ? redriveDeadLetters(options) : redriveByIds(options.id, options),
  )
  const purge = dlq
    .command('purge')
    .description('delete dead letters, and so end their failed flows')
    .addOption(errorOption())
    .option('-y, --yes', 'do not ask for confirmation')
    .option('--json', 'print the number as JSON: deleted')
    .addHelpText('after', example('meshmq dlq purge --origin billing', aboutPurge))
  addFilter(addQueueOption(purge)).action(purgeDeadLetters)
  dlq.addHelpText(
    'after',
    `
Examples:
  $ meshmq dlq ls
  $ meshmq dlq show --origin billing
  $ meshmq dlq redrive --origin billing
  $ meshmq dlq redrive --error RangeError
  $ meshmq dlq purge --origin billing`,
  )
}

function addQueueOption(command: Command): Command {
  return addSessionOptions(command.option('-q, --queue <name>', 'only the dead letters in this queue'))
}

export function addFilter(command: Command): Command {
  return command
    .option('--origin <queue>', 'only dead letters that came from this queue')
    .addOption(new Option('--reason <reason>', 'only dead letters with this reason').choices(deathReasons))
}

async function countIn(
  client: Client,
  queue: string | undefined,
  signal?: AbortSignal,
): Promise<LocatedDeadLetterCount[]> {
  const options = signal && { signal }
  if (queue === undefined) return await client.deadLetterCounts(options)
  const counts = await client.queue(queue).deadLetterCounts(options)
  return counts.map((count) => ({ ...count, deadLetterQueue: queue }))
}

function queuesOf(counts: readonly LocatedDeadLetterCount[]): string[] {
  return [...new Set(counts.map(({ deadLetterQueue }) => deadLetterQueue))]
}

async function listDeadLetters({ queue, json, ...options }: ListOptions): Promise<void> {
  const all = await withClient(options, (client) => countIn(client, queue))
  const counts = all.filter((each) => matches(each, options))
  if (json) return printJson(counts)
  if (counts.length === 0) return printLine('no dead letters')
  const rows = counts.map((count) => [count.queue, count.reason, count.messages, count.deadLetterQueue])
  await printTable(['ORIGIN', 'REASON', 'MESSAGES', 'QUEUE'], rows)
}

async function listErrors(options: ListOptions): Promise<void> {
  const letters: { error: string }[] = []
  await withClient(options, async (client) => {
    await rejectStream(client, options, (stream) => `read them with 'meshmq dlq show --queue ${stream}'`)
    for await (const { message } of withError(client, await sourcesOf(client, options), options.error ?? ''))
      letters.push({ error: errorLabelOf(message.deadLetters[0]!) })
  })
  await printByError(letters, options.json)
}

async function showDeadLetters(options: ShowOptions): Promise<void> {
  const messages: (StoredMessage | StreamMessage)[] = []
  await withClient(options, async (client) => {
    const stream = await streamOf(client, options)
    if (stream !== undefined) messages.push(...(await readDeadLetters(stream, options)))
    if (stream !== undefined && options.queue !== undefined) return
    for (const [queue, filter] of await sourcesOf(client, options)) {
      const max = options.max - messages.length
      if (max === 0) return
      if (options.error === undefined) messages.push(...(await client.queue(queue).peek({ max, ...filter })))
      else
        for await (const { message } of withError(client, [[queue, filter]], options.error))
          if (messages.push(message) === options.max) return
    }
  })
  const print = printerOf(options)
  for (const message of messages) {
    await ('offset' in message ? printStreamMessage(message, options) : print(message))
    if (!options.json && !options.raw) await printDeadLetterRecords(message, options.stack === true)
  }
  if (messages.length === 0 && !options.json) printNote('no such dead letters')
}

/**
 * Returns the stream that holds the selected dead letters, or undefined if they are not in a stream. The name comes
 * from `--queue`, or else from the `deadLetter` setting of the `--origin` queue. Errors are ignored, since reading the
 * dead letters afterwards reports them.
 */
async function streamOf(client: Client, { queue, origin }: DlqOptions & Filter): Promise<Stream | undefined> {
  try {
    const name = queue ?? (origin === undefined ? undefined : (await client.queue(origin).stats()).deadLetter)
    if (typeof name !== 'string') return undefined
    const stream = client.stream(name)
    await stream.stats()
    return stream
  } catch {
    return undefined
  }
}

/**
 * Throws if the selected dead letters are in a stream, since messages cannot be removed from a stream. It does not
 * throw if the `--origin` queue also has older dead letters in a queue, from before its `deadLetter` setting named the
 * stream.
 */
async function rejectStream(client: Client, options: DlqOptions & Filter, adviceFor = republishAdvice): Promise<void> {
  const stream = await streamOf(client, options)
  if (stream === undefined) return
  if (options.queue === undefined && (await client.deadLetterCounts()).some((each) => matches(each, options))) return
  throw new MeshError(
    'Precondition',
    `the dead letters are in the stream '${stream.name}', which keeps them: ${adviceFor(stream.name)}`,
  )
}

function republishAdvice(stream: string): string {
  return `read them with 'meshmq dlq show --queue ${stream}', and publish them again`
}

async function readDeadLetters(stream: Stream, options: ShowOptions): Promise<StreamMessage[]> {
  const messages: StreamMessage[] = []
  const hasError = errorMatcher(options.error ?? '')
  for await (const message of stream.read({ follow: false })) {
    const record = message.deadLetters?.[0]
    if (record === undefined || !matches(record, options) || !hasError(record)) continue
    if (messages.push(message) === options.max) break
  }
  return messages
}

/**
 * Returns the queues that `meshmq dlq show` peeks into, each with a filter. A queue other than the default dead-letter
 * queue may hold ordinary messages too, so it gets a filter by origin, which excludes them.
 */
async function sourcesOf(client: Client, options: DlqOptions & Filter): Promise<Source[]> {
  if (options.queue !== undefined) return [[options.queue, filterOf(options)]]
  const counts = (await client.deadLetterCounts()).filter((each) => matches(each, options))
  const others = counts.filter(({ deadLetterQueue }) => deadLetterQueue !== DEAD_LETTERS)
  const sources = others.map(
    ({ deadLetterQueue, queue, reason }): Source => [deadLetterQueue, { origin: queue, reason }],
  )
  return others.length === counts.length ? sources : [[DEAD_LETTERS, filterOf(options)], ...sources]
}

async function printDeadLetterRecords(
  { deadLetters = [] }: StoredMessage | StreamMessage,
  withStack: boolean,
): Promise<void> {
  for (const record of deadLetters) {
    // Without `--stack`, piped output leaves out the error's name, so that the line keeps the format that scripts know.
    const line = `  ${describeDeadLetter(record, withStack || process.stdout.isTTY === true)}`
    await printLine([line, ...(withStack ? stackLines(errorIn(record)) : [])].join('\n'))
  }
}

async function redriveDeadLetters(options: RedriveOptions): Promise<void> {
  const { to, rate, onChildFailure } = options
  await withStoppableClient(options, async (client, stop) => {
    await rejectStream(client, options)
    const { chosen, letters, count, others } = await choose(client, options, stop)
    const where = to === undefined ? 'the queues that they came from' : `'${to}'`
    if (!options.yes && count > 0) await confirm(`Move ${counted(count, 'dead letter')} to ${where}?`)
    const choice = {
      ...filterOf(options),
      onChildFailure,
      ...(to !== undefined && { to }),
      ...(rate !== undefined && { perSecond: rate }),
    }
    const queues = options.queue === undefined ? queuesOf(chosen) : [options.queue]
    const steps: Step[] = letters
      ? await (await loadChosen()).stepsToRedrive(client, letters, { to, onChildFailure })
      : queues.map((queue) => (call) => client.queue(queue).redrive({ ...choice, ...call }))
    const moved = await withProgress(count, options.json, stop, async ({ onProgress, signal }) => {
      let total = 0
      for (const step of steps) total += await step({ signal, onProgress: (more) => onProgress(total + more) })
      return total
    })
    if (options.json) return
    if (moved < count)
      printNote(
        `${counted(count - moved, 'message was', 'messages were')} not moved: their queue is gone, ${takenText(letters)}`,
      )
    noteOthers(others)
  })
}

async function purgeDeadLetters(options: PurgeOptions): Promise<void> {
  await withStoppableClient(options, async (client, signal) => {
    await rejectStream(client, options, (stream) => `shorten its retention with 'meshmq stream retention ${stream}'`)
    const { chosen, letters, count, others } = await choose(client, options, signal)
    if (!options.yes && count > 0) await confirm(`Delete ${counted(count, 'dead letter')}?`)
    let kept = 0
    const steps: Step[] = letters
      ? await (await loadChosen()).stepsToDelete(client, letters, () => kept++)
      : queuesOf(chosen).map(
          (queue) => (call) => client.queue(queue).purgeDeadLetters({ ...filterOf(options), ...call }),
        )
    let deleted = 0
    for (const step of steps) deleted += await step({ signal })
    if (options.json) return printJson({ deleted })
    await printLine(`deleted ${counted(deleted, 'dead letter')}`)
    const note = (left: number, why: string) =>
      left > 0 && printNote(`${counted(left, 'dead letter was', 'dead letters were')} not deleted: ${why}`)
    note(
      kept,
      "other jobs of their flows would go with them; 'meshmq message rm' deletes a parent with its descendants",
    )
    note(
      count - deleted - kept,
      `the user may neither write to nor configure the queue that they came from, ${takenText(letters)}`,
    )
    noteOthers(others)
  })
}

/**
 * Counts the dead letters that a redrive or purge will affect, and those that match the filter but will be skipped.
 * Without `--queue` or `--origin`, only the default dead-letter queue is affected, since applications may consume the
 * other dead-letter queues themselves. With `--error`, `letters` are the matches among the chosen ones.
 */
async function choose(client: Client, options: PurgeOptions, signal: AbortSignal) {
  const counts = (await countIn(client, options.queue, signal)).filter((each) => matches(each, options))
  const isNamed = options.queue !== undefined || options.origin !== undefined
  const chosen = counts.filter(({ deadLetterQueue }) => isNamed || deadLetterQueue === DEAD_LETTERS)
  const others = sum(counts) - sum(chosen)
  if (options.error === undefined) return { chosen, count: sum(chosen), others }
  const { deadLetterRefOf } = await loadChosen()
  const letters: DeadLetterRef[] = []
  const sources = queuesOf(chosen).map((queue): Source => [queue, filterOf(options)])
  for await (const row of withError(client, sources, options.error, signal)) letters.push(deadLetterRefOf(row))
  if (!options.yes) noteErrors(letters)
  return { chosen, letters, count: letters.length, others }
}

function takenText(letters: readonly DeadLetterRef[] | undefined): string {
  return `${letters ? 'they have another error now, ' : ''}or a consumer took them`
}

function noteOthers(others: number): void {
  if (others > 0)
    printNote(
      `${counted(others, 'dead letter in another queue stays', 'dead letters in other queues stay')}: choose them with --origin or --queue`,
    )
}

/** Redrives from the queue of `--queue`, or else from all queues. Fails if no dead letter is moved. */
async function redriveByIds(ids: readonly string[], options: RedriveOptions): Promise<void> {
  const moved = await withClient(options, async (client) => {
    await rejectStream(client, options)
    const queues =
      options.queue === undefined
        ? queuesOf((await client.deadLetterCounts()).filter((each) => matches(each, options)))
        : [options.queue]
    let total = 0
    for (const queue of queues)
      total += await client
        .queue(queue)
        .redrive({ ids, to: options.to, onChildFailure: options.onChildFailure, ...filterOf(options) })
    return total
  })
  const why = 'no ready dead letter has such an id, or the queue that it came from is gone'
  if (moved === 0) throw new MeshError('NotFound', `nothing was moved: ${why}`)
  if (options.json) return printJson({ moved })
  await printLine(`moved ${counted(moved, 'message')}`)
  const left = new Set(ids).size - moved
  if (left > 0) printNote(`${counted(left, 'message was', 'messages were')} not moved: ${why}`)
}

export function filterOf({ origin, reason }: Filter): Filter {
  return { ...(origin !== undefined && { origin }), ...(reason !== undefined && { reason }) }
}

function matches({ queue, reason }: Pick<DeadLetterCount, 'queue' | 'reason'>, filter: Filter): boolean {
  return (filter.origin ?? queue) === queue && (filter.reason ?? reason) === reason
}

function sum(counts: readonly DeadLetterCount[]): number {
  return counts.reduce((total, { messages }) => total + messages, 0)
}
