/** `meshmq stream`: shows, creates, binds and deletes streams, and changes their retention. */

import { type Command, Option } from 'commander'
import { counted } from '../../../wire/counted.ts'
import { limits } from '../../../wire/limits.ts'
import { clusterLimits } from '../../../wire/model/cluster-limits.ts'
import { VALUE_STORE } from '../../../wire/model/names.ts'
import { policyText } from '../../../wire/model/policies/policy.ts'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { confirm } from '../io/confirm.ts'
import { nameMatches } from '../io/name-pattern.ts'
import { example, printJson, printLine, printNote, printTable } from '../io/output.ts'
import { collect, parseInteger } from '../io/parse.ts'
import { formatSize, parseSize } from '../io/size.ts'
import { addAppendCommand } from '../messages/publish.ts'
import { addReadCommand } from '../messages/read.ts'
import { policyRows } from './policy.ts'
import { addReadOptions } from './queue.ts'
import { addRetentionOptions, formatRetention, keepsLess, type RetentionOptions, retentionOf } from './retention.ts'
import { unbind } from './unbind.ts'

type Flags = SessionOptions & { readonly [Flag in 'json' | 'local' | 'yes']?: boolean }

interface DeclareOptions extends SessionOptions, RetentionOptions {
  readonly bind?: readonly string[]
  readonly partitions?: number
  readonly segmentBytes?: number
  readonly offload?: boolean
  readonly keys?: boolean
  readonly latest?: boolean
  readonly maxKeys?: number
}

export function addStreamCommands(program: Command): void {
  const stream = program.command('stream').description('manage streams, and append and read their messages')
  const named = (name: string, text: string) =>
    stream.command(name).description(text).argument('<name>', 'name of the stream')
  const list = stream
    .command('ls')
    .alias('list')
    .description('list streams')
    .argument('[pattern]', "only streams with such names, as in 'tenant-*': * stands for any text")
    .option('--json', 'print a JSON array')
    .addHelpText('after', example(`meshmq stream ls --json | jq ".[].stream"`))
  addReadOptions(list).action(listStreams)
  const info = named('info', 'show one stream, with the offsets and sizes of its partitions')
    .option('--json', 'print a JSON object')
    .addHelpText('after', example('meshmq stream info orders'))
  addReadOptions(info).action(showStream)
  const declare = addRetentionOptions(named('declare', 'create a stream, or add to it'))
    .alias('create')
    .option('--bind <pattern>', 'store the messages whose topic matches; repeatable', collect)
    .option('--partitions <n>', 'number of partitions (default: 1)', parseInteger(1, limits.partitionsMax))
    .option('--segment-bytes <size>', 'size of a segment file, from 16KiB to 128MiB (default: 128MiB)', parseSize)
    .option('--offload', "move closed segments to the cluster's bucket; cannot be turned off")
    .option('--keys', 'keep the last offset of each key, for reads by key and expected offsets')
    .addOption(
      new Option('--latest', 'keep the last message of each key, up to --max-bytes').conflicts([
        'maxAge',
        'maxCount',
        'forever',
      ]),
    )
    .option(
      '--max-keys <n>',
      'the most keys, with --keys or --latest (default: 100000)',
      parseInteger(1, clusterLimits.storeKeys.highest),
    )
    .addHelpText(
      'after',
      example(
        "meshmq stream declare orders --bind 'orders.#' --max-age 7d --max-bytes 10GiB",
        "It never removes anything: limits and partitions keep the higher value. 'meshmq stream retention' lowers limits.",
      ),
    )
  addSessionOptions(declare).action(declareStream)
  const retention = addRetentionOptions(named('retention', 'replace the retention, and delete what it does not keep'))
    .option('-y, --yes', 'do not ask for confirmation')
    .addHelpText(
      'after',
      example(
        'meshmq stream retention orders --max-age 1d',
        'Limits that are not given are removed. On a terminal it asks before it lowers a limit of a stream with messages.',
      ),
    )
  addSessionOptions(retention).action(setRetention)
  for (const [change, text] of [
    ['bind', 'store messages that match a pattern in a stream, from now on'],
    ['unbind', 'remove a binding; the stream keeps its messages'],
  ] as const) {
    const command = named(change, text)
      .argument('<pattern>', 'a topic; * stands for one word, # for any number')
      .addHelpText('after', example(`meshmq stream ${change} orders 'orders.#'`))
    addSessionOptions(command).action((name: string, pattern: string, options: SessionOptions) =>
      withClient(options, (client) =>
        change === 'bind' ? client.stream(name).bind(pattern) : unbind(client.stream(name), pattern),
      ),
    )
  }
  addAppendCommand(stream)
  addReadCommand(stream)
  const remove = named('rm', 'delete a stream with its messages')
    .aliases(['delete', 'remove'])
    .option('-y, --yes', 'do not ask for confirmation')
    .addHelpText('after', example('meshmq stream rm orders', 'On a terminal it asks first if the stream has messages.'))
  addSessionOptions(remove).action(deleteStream)
  stream.addHelpText(
    'after',
    `
Examples:
  $ meshmq stream declare orders --bind 'orders.#' --max-age 7d
  $ meshmq stream append orders orders.created 'hello'
  $ meshmq stream ls
  $ meshmq stream read orders --follow`,
  )
}

async function listStreams(pattern: string | undefined, options: Flags): Promise<void> {
  const all = await withClient(options, (client) => client.admin.streams({ consistent: !options.local }))
  const streams = all.filter(({ stream }) => pattern === undefined || nameMatches(pattern, stream))
  if (options.json) return printJson(streams)
  if (streams.length === 0) return printLine(pattern === undefined ? 'no streams' : `no stream matches '${pattern}'`)
  const rows = streams.map(({ stream, messages, bytes, delayed, partitions, retention, bindings }) => {
    return [stream, messages, bytes, delayed, partitions.length, formatRetention(retention), bindings.join(' ')]
  })
  await printTable(['STREAM', 'MESSAGES', 'BYTES', 'DELAYED', 'PARTITIONS', 'RETENTION', 'BINDINGS'], rows)
}

async function showStream(name: string, options: Flags): Promise<void> {
  const stats = await withClient(options, (client) => client.stream(name).stats({ consistent: !options.local }))
  if (options.json) return printJson(stats)
  const { messages, bytes, delayed, policies } = stats
  const fields = Object.entries({
    retention: formatRetention(stats.retention),
    ...(policies?.setBy.ageMs && { 'age set by': policyText(policies, 'ageMs')! }),
    ...(policies?.setBy.bytes && { 'bytes set by': policyText(policies, 'bytes')! }),
    'segment size': formatSize(stats.segmentBytes),
    bindings: stats.bindings.join(' '),
    messages: stats.isUpperBound ? `at most ${messages}` : messages,
    bytes,
    ...(stats.offloadedBytes !== undefined && { 'offloaded bytes': stats.offloadedBytes }),
    ...(stats.maxKeys !== undefined && { keys: `${stats.keys} of ${stats.maxKeys}` }),
    delayed,
    oldest: stats.oldest?.toISOString() ?? '',
  })
  await printTable(['STREAM', name], [...fields, ...policyRows(policies)], ['STREAM'])
  await printLine('')
  const rows = stats.partitions.map(({ first, next, bytes, count }, number) => [
    number,
    first,
    next,
    count ?? next - first,
    bytes,
  ])
  await printTable(['PARTITION', 'FIRST', 'NEXT', 'MESSAGES', 'BYTES'], rows)
}

async function declareStream(name: string, options: DeclareOptions): Promise<void> {
  const { bind, partitions, segmentBytes, offload, keys, maxKeys, latest } = options
  const retention = latest ? 'latest' : retentionOf(options)
  const maxBytes = latest ? options.maxBytes : undefined
  await withClient(options, async (client) => {
    const stream = client.stream(name)
    await stream.declare({ retention, bind, partitions, segmentBytes, offload, keys, maxKeys, maxBytes })
    const stats = await stream.stats({ consistent: true })
    if (keepsLess(retention, stats.retention)) {
      printNote(`the retention is ${formatRetention(stats.retention)}: only 'meshmq stream retention' lowers a limit`)
    }
    if (partitions !== undefined && partitions < stats.partitions.length) {
      printNote(`the stream keeps its ${counted(stats.partitions.length, 'partition')}: their number can only grow`)
    }
  })
}

async function setRetention(name: string, options: Flags & RetentionOptions): Promise<void> {
  const retention = retentionOf(options)
  await withClient(options, async (client) => {
    const stream = client.stream(name)
    const stats = await stream.stats({ consistent: true })
    if (!options.yes && stats.messages > 0 && keepsLess(retention, stats.retention)) {
      const change = `from ${formatRetention(stats.retention)} to ${formatRetention(retention)}`
      await confirm(`Change the retention of '${name}' ${change}, and delete the messages that it does not keep?`)
    }
    await stream.setRetention(retention)
    const source = policyText(stats.policies, 'ageMs') ?? policyText(stats.policies, 'bytes')
    if (source !== undefined) printNote(`the limits of the ${source} take precedence`)
  })
}

/** A missing stream is an error here, unlike in the SDK, since the name is most likely mistyped. */
async function deleteStream(name: string, options: Flags): Promise<void> {
  await withClient(options, async (client) => {
    const { messages, delayed } = await client.stream(name).stats({ consistent: true })
    const count = messages + delayed
    if (name === VALUE_STORE && !options.yes) {
      await confirm(`'${name}' holds the keys of Redis clients, such as all jobs of BullMQ. Delete them all?`)
    } else if (count > 0 && !options.yes) {
      await confirm(`Delete the stream '${name}' with its ${counted(count, 'message')}?`)
    }
    await client.stream(name).delete()
  })
}
