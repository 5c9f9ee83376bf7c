/**
 * `meshmq pub`, `meshmq queue send` and `meshmq stream append`: publish messages, and print the result once a majority
 * has them on disk.
 */

import { addAbortSignal } from 'node:stream'
import { type Command, Option } from 'commander'
import type { AppendAck, Client, PubAck, PublishOptions } from '../../../client/index.ts'
import { counted } from '../../../wire/counted.ts'
import { MeshError } from '../../../wire/errors.ts'
import { limits } from '../../../wire/limits.ts'
import { addSessionOptions, type SessionOptions, withClient, withStoppableClient } from '../connect/connect.ts'
import {
  aboutBodies,
  addBodyOptions,
  type BodyOptions,
  type Content,
  decodeContent,
  openInput,
  readContent,
} from '../io/body.ts'
import { ConcurrencyLimit } from '../io/concurrency-limit.ts'
import { parseDuration } from '../io/duration.ts'
import { printHint, printJson, printLine, printNote } from '../io/output.ts'
import { collectHeader, parseInteger, parseTime } from '../io/parse.ts'
import { readLines } from '../io/read-lines.ts'

interface PublishCommandOptions extends SessionOptions, BodyOptions {
  readonly count: number
  readonly lines?: boolean
  readonly header?: Readonly<Record<string, string>>
  readonly delay?: number
  readonly at?: Date
  readonly ttl?: number
  readonly key?: string
  readonly priority?: number
  readonly maxAttempts?: number
  readonly requireQueue?: boolean
  readonly dedupId?: string
  readonly dedupUntil?: 'ended'
  readonly debounce?: boolean
  readonly json?: boolean
}

/** The confirmation of a publish, send or append. `partition` and `offset` are set only for an append. */
type Confirmation = PubAck & Partial<Pick<AppendAck, 'partition' | 'offset'>>

interface Published {
  /** The number of published messages, without those that were deduplicated. */
  readonly published: number
  /** The confirmation of the last message. Undefined if nothing was published. */
  readonly last: Confirmation | undefined
}

/** Where the messages go: to a topic, into one queue, or to a topic and into one stream. */
type Destination = (client: Client, body: unknown, options: PublishOptions) => Promise<Confirmation>

/**
 * The most bytes of messages that the command publishes without waiting for confirms: enough to fill frames, and little
 * enough to stop soon after an error. The SDK's own limit is 64 MiB.
 */
const UNCONFIRMED_BYTES_MAX = 16 * 1024 * 1024
/**
 * The bytes that each message counts toward `UNCONFIRMED_BYTES_MAX` in addition to its body. This keeps at most about a
 * thousand small messages unconfirmed at a time.
 */
const MESSAGE_BYTES = 16 * 1024

const aboutMessages = `${aboutBodies}

With --lines each line is a message of its own, and is sent at once. The line end
(LF, CR LF or CR) is not sent. With --json-body blank lines are skipped.`

export function addPublishCommand(program: Command): void {
  const command = program
    .command('pub')
    .alias('publish')
    .description('publish a message (or the same one several times)')
    .argument('<topic>', 'such as orders.created')
  addMessageOptions(command, toTopic)
    .option('--require-queue', 'fail if no queue or stream is bound to the topic (default)')
    .option('--no-require-queue', 'succeed and discard the message in that case')
    .addHelpText(
      'after',
      `
Examples:
  $ meshmq pub orders.created 'hello'
  $ meshmq pub orders.created '{"id":1}' -j --header tenant=acme
  $ meshmq pub reminders.due 'call back' --delay 10m --ttl 1h -H 'X-Id: 3'
  $ meshmq pub load.test x --count 100000
  $ meshmq pub invoices --file invoice.xml
  $ cat invoice.xml | meshmq pub invoices -
  $ tail -f app.log | meshmq pub logs --lines
${aboutMessages}`,
    )
}

export function addSendCommand(queue: Command): void {
  const command = queue
    .command('send')
    .description('send a message to one queue, regardless of its bindings')
    .argument('<name>', 'name of the queue')
  addMessageOptions(command, toQueue)
    .addOption(
      new Option('--dedup-until <when>', 'count the --dedup-id until the job has ended, and not for 5 minutes')
        .choices(['ended'])
        .conflicts('debounce'),
    )
    .option('--debounce', 'replace the debounced job with this --dedup-id, unless it was delivered')
    .addHelpText(
      'after',
      `
Examples:
  $ meshmq queue send emails '{"to":"jo@example.com"}' -j
  $ meshmq queue send images --file a.png
  $ meshmq queue send indexing page-3 --dedup-id page-3 --debounce --delay 5s
${aboutMessages}`,
    )
}

export function addAppendCommand(stream: Command): void {
  const command = stream
    .command('append')
    .description('publish a message, and store it in one stream regardless of its bindings')
    .argument('<name>', 'name of the stream')
    .argument('<topic>', 'such as orders.created; the queues and streams that are bound to it get the message too')
  addMessageOptions(command, toStream, { isAppend: true }).addHelpText(
    'after',
    `
Examples:
  $ meshmq stream append orders orders.created '{"id":1}' -j --key customer-7
  $ tail -f app.log | meshmq stream append logs logs.app --lines
${aboutMessages}`,
  )
}

function toTopic(topic: string): Destination {
  return (client, body, options) => client.publish(topic, body, options)
}

function toQueue(name: string): Destination {
  return (client, body, options) => client.queue(name).send(body, options)
}

function toStream(name: string, topic: string): Destination {
  return (client, body, options) => client.stream(name).append(topic, body, options)
}

/** Also adds the action that publishes. The command must already have the arguments that name the destination. */
function addMessageOptions(
  command: Command,
  destinationOf: (...names: string[]) => Destination,
  { isAppend = false } = {},
): Command {
  const keyText = isAppend
    ? 'messages with the same key go to the same partition'
    : 'messages with the same key are handled one after the other, in order'
  command
    .argument('[body]', 'text; - reads standard input (default: an empty string)')
    .option('-n, --count <n>', 'how many times', parseInteger(1), 1)
    .option('-H, --header <key=value>', "a header, also as 'Key: value'; repeatable", collectHeader)
    .option('--key <text>', keyText)
  if (!isAppend) addDeliveryOptions(command)
  command.addOption(
    new Option('--dedup-id <id>', 'drop the message if one with this id was published in the last 5 minutes').conflicts(
      ['count', 'lines'],
    ),
  )
  addBodyOptions(command)
    .addOption(
      new Option('-l, --lines', 'one message for each line of standard input or of the file').conflicts('count'),
    )
    .option('--json', `print the result as JSON: published, lastId${isAppend ? ', partition, offset' : ''}`)
  return addSessionOptions(command).action(() => {
    const options = command.opts<PublishCommandOptions>()
    const to = destinationOf(...command.processedArgs.slice(0, -1))
    return (options.lines ? publishLines : publishBody)(to, command.processedArgs.at(-1), options)
  })
}

function addDeliveryOptions(command: Command): void {
  command
    .option('--priority <n>', 'higher ones are handled first (default: 4)', parseInteger(0, limits.priorityMax))
    .option(
      '--max-attempts <n>',
      "failures until it becomes a dead letter (default: the queue's)",
      parseInteger(1, limits.attemptsMax),
    )
    .option('--delay <duration>', 'delay the message by this time, such as 5s', parseDuration(0, limits.ageMsMax))
    .addOption(
      new Option('--at <time>', 'delay the message until this time, such as 2027-01-31T09:00')
        .argParser(parseTime)
        .conflicts('delay'),
    )
    .option(
      '--ttl <duration>',
      'time to live, such as 1h; then the message is a dead letter',
      parseDuration(1, limits.ageMsMax),
    )
}

async function publishBody(to: Destination, argument: string | undefined, options: PublishCommandOptions) {
  const content = (await readContent(argument, options)) ?? emptyContent(options)
  await withClient(options, async (client) => {
    await printResult(await publishMany(client, to, content, options), options)
  })
}

function emptyContent({ jsonBody }: PublishCommandOptions): Content {
  if (jsonBody) throw new MeshError('Validation', '--json-body needs a body: JSON has no empty value')
  if (!process.stdin.isTTY) printHint("the body is empty; '-' as the body reads standard input")
  return { body: '', size: 0 }
}

async function publishMany(
  client: Client,
  to: Destination,
  { body, contentType, size }: Content,
  options: PublishCommandOptions,
): Promise<Published> {
  const { count } = options
  const unconfirmed = new ConcurrencyLimit(UNCONFIRMED_BYTES_MAX)
  let last: Confirmation | undefined
  let published = 0
  const publish = async (number: number) => {
    const confirmation = await to(client, body, { ...publishOptions(options), contentType })
    if (!confirmation.duplicate) published++
    if (number === count) last = confirmation
  }
  for (let number = 1; number <= count; number++) await unconfirmed.add(publish(number), size + MESSAGE_BYTES)
  await unconfirmed.settled()
  return { published, last }
}

async function publishLines(to: Destination, argument: string | undefined, options: PublishCommandOptions) {
  if (argument !== undefined && (argument !== '-' || options.file !== undefined)) {
    throw new MeshError(
      'Validation',
      '--lines takes the bodies from standard input or from --file, not from an argument',
    )
  }
  await withStoppableClient(options, async (client, stop) => {
    await printResult(await publishEach(client, to, options, stop), options)
  })
}

/** If a line cannot be sent, the lines before it are still published, and the error says how many. */
async function publishEach(
  client: Client,
  to: Destination,
  options: PublishCommandOptions,
  stop: AbortSignal,
): Promise<Published> {
  const input = openInput(options.file)
  // A stop signal such as Ctrl-C destroys the input stream, which ends the loop over its lines with an error.
  addAbortSignal(stop, input.stream)
  const unconfirmed = new ConcurrencyLimit(UNCONFIRMED_BYTES_MAX)
  let published = 0
  let last: Confirmation | undefined
  const publish = async ({ body, contentType }: Content) => {
    try {
      last = await to(client, body, { ...publishOptions(options), contentType })
      published += 1
    } catch (error) {
      // A publish has failed. Close the input to end the read loop now, since the next line may take long to arrive.
      input.stream.destroy(error as Error)
      throw error
    }
  }
  try {
    let number = 0
    for await (const line of readLines(input)) {
      number += 1
      if (options.jsonBody && line.toString('latin1').trim() === '') continue
      const content = decodeContent(line, `${input.name}, line ${number}`, options)
      await unconfirmed.add(publish(content), content.size + MESSAGE_BYTES)
    }
    await unconfirmed.settled()
  } catch (error) {
    await unconfirmed.settled().catch(() => {})
    if (stop.aborted) {
      printNote(`stopped after ${counted(published, 'published message')}`)
      throw stop.reason
    }
    if (published === 0 || !(error instanceof MeshError)) throw error
    const message = `${error.message}; ${counted(published, 'message was', 'messages were')} published before`
    throw new MeshError(error.code, message, { outcome: error.outcome, cause: error })
  }
  return { published, last }
}

function publishOptions(options: PublishCommandOptions): PublishOptions {
  const {
    header = {},
    key,
    priority,
    delay: delayMs,
    at: deliverAt,
    ttl: ttlMs,
    requireQueue,
    dedupId,
    dedupUntil,
    debounce,
    maxAttempts,
  } = options
  const dedup = { dedupId, dedupUntil, debounce }
  const given = Object.entries({
    key,
    priority,
    delayMs,
    deliverAt,
    ttlMs,
    requireQueue,
    ...dedup,
    maxAttempts,
  }).filter(([, value]) => value !== undefined)
  return { headers: header, ...Object.fromEntries(given) }
}

async function printResult(result: Published, { count, lines, json }: PublishCommandOptions) {
  const { published, last } = result
  const { id: lastId, partition, offset, replaced } = last ?? {}
  if (json) return printJson({ published, lastId, partition, offset, replaced })
  const place = offset === undefined ? '' : ` at ${partition}:${offset}`
  if (count > 1 || lines) await printLine(`published ${counted(published, 'message')}`)
  else if (replaced !== undefined) await printLine(`published ${lastId} in place of ${replaced}`)
  else await printLine(published === 0 ? `published before as ${lastId}${place}` : `published ${lastId}${place}`)
}
