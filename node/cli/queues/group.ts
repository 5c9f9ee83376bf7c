/** `meshmq group`: creates the groups of streams, shows their lag, and moves their cursors. */

import { type Command, Option } from 'commander'
import type {
  Client,
  ConsumerGroupStats,
  GroupStats,
  QueueStats,
  SeekResult,
  StreamStats,
} from '../../../client/index.ts'
import { counted } from '../../../wire/counted.ts'
import { MeshError } from '../../../wire/errors.ts'
import { GROUP_KINDS, type GroupKind } from '../../../wire/model/management/groups.ts'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { confirm } from '../io/confirm.ts'
import { example, printJson, printLine, printNote, printTable } from '../io/output.ts'
import { collect } from '../io/parse.ts'
import { addStartOptions, type StartOptions, startOf } from '../io/stream-start.ts'
import { addReadOptions } from './queue.ts'

type Flags = SessionOptions & { readonly [Flag in 'json' | 'local' | 'yes' | 'dryRun']?: boolean } & {
  readonly kind?: GroupKind
}

export function addGroupCommands(program: Command): void {
  const group = program.command('group').description('manage the consumer groups of streams')
  const named = (name: string, text: string) =>
    group.command(name).description(text).argument('<stream>', 'name of the stream').argument('<group>', 'the group')
  const list = group
    .command('ls')
    .alias('list')
    .description('list groups with their lag')
    .argument('[stream]', 'name of the stream; default: all')
    .option('--json', 'print a JSON array')
    .addHelpText('after', example('meshmq group ls orders'))
  addReadOptions(list).action(listGroups)
  const declare = addStartOptions(
    named('declare', 'create a group'),
    'begin at the oldest message (default), the last, or the next',
  )
    .alias('create')
    .option('--match <pattern>', 'take only the messages whose topic matches; repeatable', collect)
    .addHelpText('after', example("meshmq group declare orders fraud --match 'orders.paid' --from new"))
  addSessionOptions(declare).action(declareGroup)
  const lag = named('lag', 'show how far a group is behind, in each partition')
    .addOption(kindOption())
    .option('--json', 'print a JSON object')
    .addHelpText('after', example('meshmq group lag orders fraud'))
  addReadOptions(lag).action(showLag)
  const seek = addStartOptions(
    named('seek', 'make a group continue elsewhere'),
    'begin at the oldest message, the last, or the next',
  )
    .addOption(kindOption())
    .option('--dry-run', 'only show how the lag would change')
    .option('-y, --yes', 'do not ask for confirmation')
    .option('--json', 'print a JSON object')
    .addHelpText('after', example('meshmq group seek orders fraud --time 2027-01-31T09:00 --dry-run'))
  addSessionOptions(seek).action(seekGroup)
  group.addHelpText(
    'after',
    `
A group is a queue named STREAM.GROUP, so 'meshmq queue' pauses, changes and deletes it.
'ls', 'lag' and 'seek' also work for the groups of Kafka and Redis. Stop a Kafka group's consumers before a seek.

Examples:
  $ meshmq group declare orders fraud
  $ meshmq group ls
  $ meshmq group seek orders fraud --from first`,
  )
}

function kindOption(): Option {
  return new Option('--kind <kind>', 'needed if groups of several kinds have this name').choices(GROUP_KINDS)
}

function rowOf({ queue, group, unsettled, consumers }: QueueStats & { readonly group: GroupStats }) {
  const { stream, oldestMs, ...rest } = group
  const name = queue.slice(stream.length + 1)
  return { stream, group: name, queue, ...rest, lagMs: ageOf(oldestMs), unsettled, consumers, kind: 'sdk' }
}

/** Unlike the row of an SDK group, the row of a Kafka or Redis group has a `state` and no `queue`. */
function consumerGroupRowOf({ oldestMs, members, ...stats }: ConsumerGroupStats) {
  const kind = stats.unsettled === undefined ? 'kafka' : 'redis'
  return { ...stats, lagMs: ageOf(oldestMs), consumers: members, kind }
}

function ageOf(oldestMs: number | undefined): number {
  return oldestMs === undefined ? 0 : Math.max(0, Math.round(Date.now() - oldestMs))
}

/** The lag of a Kafka group is unknown in partitions without a commit, so it is a range then, such as `3..12`. */
function lagText(lag: number, uncommitted: number | undefined): string {
  return uncommitted === undefined ? `${lag}` : `${lag}..${lag + uncommitted}`
}

function lagFieldsOf({ lag, uncommitted, lagMs }: ReturnType<typeof consumerGroupRowOf>) {
  return { lag: lagText(lag, uncommitted), seconds: uncommitted && lag === 0 ? '-' : Math.floor(lagMs / 1000) }
}

async function consumerGroupsOf(client: Client, stream: string | undefined, options: Flags) {
  return (await client.admin.consumerGroups({ stream, consistent: !options.local })).map(consumerGroupRowOf)
}

function isGroup(stats: QueueStats): stats is QueueStats & { readonly group: GroupStats } {
  return stats.group !== undefined
}

async function listGroups(stream: string | undefined, options: Flags): Promise<void> {
  const [queues, consumerGroups] = await withClient(options, (client) =>
    Promise.all([client.admin.queues({ consistent: !options.local }), consumerGroupsOf(client, stream, options)]),
  )
  const groups = queues
    .filter(isGroup)
    .map(rowOf)
    .filter((row) => stream === undefined || row.stream === stream)
  if (options.json) return printJson([...groups, ...consumerGroups])
  if (groups.length + consumerGroups.length === 0)
    return printLine(stream === undefined ? 'no groups' : `no groups of a stream '${stream}'`)
  const rows = groups.map(({ stream, group, lag, lagMs, unsettled, missed, consumers, match }) => {
    return [stream, group, lag, Math.floor(lagMs / 1000), unsettled, missed, consumers, match.join(' '), 'sdk']
  })
  for (const row of consumerGroups) {
    const { stream, group, unsettled = '-', missed = '-', consumers, kind } = row
    rows.push([stream, group, ...Object.values(lagFieldsOf(row)), unsettled, missed, consumers, '', kind])
  }
  const heads = ['STREAM', 'GROUP', 'LAG', 'SECONDS', 'IN-FLIGHT', 'MISSED', 'CONSUMERS', 'MATCH']
  // Add the column KIND only if it is needed to tell two groups apart. Existing scripts expect MATCH to be the last
  // column.
  if (new Set(rows.map(([stream, group]) => `${stream}\0${group}`)).size < rows.length) heads.push('KIND')
  await printTable(
    heads,
    rows.map((row) => row.slice(0, heads.length)),
  )
}

function declareGroup(
  stream: string,
  name: string,
  options: SessionOptions & StartOptions & { readonly match?: readonly string[] },
): Promise<void> {
  const settings = { start: startOf(options), match: options.match }
  return withClient(options, (client) => client.stream(stream).group(name).declare(settings))
}

type Partitions = readonly Pick<StreamStats['partitions'][number], 'first' | 'next'>[]

async function showLag(stream: string, name: string, options: Flags): Promise<void> {
  const consistent = !options.local
  const [stats, { partitions }] = await withClient(options, async (client) => {
    const handle = client.stream(stream)
    const { kind } = options
    const findOther = async () =>
      (await consumerGroupsOf(client, stream, options)).find(
        (row) => row.group === name && (!kind || row.kind === kind),
      )
    const orConsumerGroup = async (error: unknown) => {
      const isMissing = error instanceof MeshError && (error.code === 'NotFound' || error.code === 'Forbidden')
      const found = isMissing && (await findOther())
      if (!found) throw error
      return found
    }
    const group =
      kind && kind !== 'sdk' ? await findOther() : await handle.group(name).stats({ consistent }).catch(orConsumerGroup)
    if (!group) throw new MeshError('NotFound', `the stream '${stream}' has no group '${name}' of the kind ${kind}`)
    // A Redis stream in memory has groups, but no statistics of its own.
    const orInMemory = (error: unknown) => {
      if ('queue' in group || !(error instanceof MeshError && error.code === 'NotFound')) throw error
      return client.admin.group({ stream, group: name, kind: 'redis' }, { consistent })
    }
    return [group, await handle.stats({ consistent }).catch(orInMemory)] as const
  })
  if (!('queue' in stats)) return options.json ? printJson(stats) : printConsumerGroup(stats, partitions)
  if (!isGroup(stats)) throw new MeshError('Precondition', `the queue '${stats.queue}' is not a group of a stream`)
  const row = rowOf(stats)
  if (options.json) return printJson(row)
  const { lag, lagMs, unsettled, missed, isBlocked, offsets } = row
  const fields = {
    lag,
    seconds: Math.floor(lagMs / 1000),
    'in flight': unsettled,
    missed,
    blocked: isBlocked ? 'yes' : 'no',
  }
  await printTable(['GROUP', stats.queue], Object.entries(fields), ['GROUP'])
  await printOffsets(
    offsets.map((offset, partition) => ({ partition, offset })),
    partitions,
    row.unread,
  )
}

async function printConsumerGroup(row: ReturnType<typeof consumerGroupRowOf>, partitions: Partitions): Promise<void> {
  const { group, state, consumers, missed, offsets, unread, unsettled, kind } = row
  const fields = { state, consumers, ...lagFieldsOf(row), missed, 'in flight': unsettled ?? '-', kind }
  await printTable(['GROUP', group], Object.entries(fields), ['GROUP'])
  await printOffsets(offsets, partitions, unread)
}

async function printOffsets(
  offsets: ConsumerGroupStats['offsets'],
  partitions: Partitions,
  unread: readonly number[],
): Promise<void> {
  await printLine('')
  const known = new Map(offsets.map(({ partition, offset }, i) => [partition, { offset, count: unread[i]! }]))
  const rows = partitions.map(({ next }, partition) => {
    const { offset, count } = known.get(partition) ?? { offset: -1, count: 0 }
    return offset < 0 ? [partition, '-', next, '-'] : [partition, offset, next, count]
  })
  await printTable(['PARTITION', 'OFFSET', 'NEXT', 'UNREAD'], rows)
}

/** An SDK group may share its name with a Kafka or Redis group. Without `--kind`, a seek moves the SDK group. */
async function noteAmbiguity(client: Client, stream: string, name: string): Promise<void> {
  const page = await client.admin.groups({ stream, search: name }).catch(() => undefined)
  const kinds = page?.groups.filter(({ group }) => group === name).map(({ kind }) => kind) ?? []
  if (kinds.length > 1 && kinds.includes('sdk'))
    printNote(`groups of several kinds are named '${name}'; this is the SDK's, and --kind chooses another`)
}

async function seekGroup(stream: string, name: string, options: Flags & StartOptions): Promise<void> {
  const to = startOf(options)
  if (to === undefined) throw new MeshError('Validation', 'a seek needs --from, --offset, --time or --after')
  const { dryRun = false, json, yes } = options
  await withClient(options, async (client) => {
    const group = { stream, group: name, kind: options.kind }
    if (group.kind === undefined && !json) await noteAmbiguity(client, stream, name)
    // The seek itself reports why a group cannot be read.
    const details = await client.admin.group(group).catch(() => undefined)
    const change = ({ before, after }: SeekResult) =>
      `from ${lagText(before, details?.uncommitted)} to ${counted(after, 'message')}`
    if (!dryRun && !yes && process.stdin.isTTY) {
      const plan = await client.admin.seekGroup(group, to, { dryRun: true })
      await confirm(`Change the lag of the group '${name}' of '${stream}' ${change(plan)}?`)
    }
    const result = await client.admin.seekGroup(group, to, { dryRun })
    await (json ? printJson(result) : printLine(`the lag ${dryRun ? 'would change' : 'has changed'} ${change(result)}`))
  })
}
