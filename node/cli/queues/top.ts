/** `meshmq top`: a table of the busiest queues, refreshed every few seconds. The node searches and sorts. */

import { type Command, Option } from 'commander'
import type { Client, HistoryPoint, QueuePage, QueueRow } from '../../../client/index.ts'
import { counted } from '../../../wire/counted.ts'
import { MeshError } from '../../../wire/errors.ts'
import { aborted, addSessionOptions, type SessionOptions, withStoppableClient } from '../connect/connect.ts'
import { parseDuration, SECOND_MS } from '../io/duration.ts'
import { printBytes, printJson, printLine } from '../io/output.ts'
import { parseInteger } from '../io/parse.ts'
import { columnName, sortOption } from '../io/sort-option.ts'
import { tableLines } from '../io/table.ts'

interface TopOptions extends SessionOptions {
  readonly sort: keyof typeof columns
  readonly search?: string
  readonly limit?: number
  /** The refresh interval, in milliseconds. */
  readonly every: number
  readonly once?: boolean
  readonly json?: boolean
}

interface Sample {
  /** The latest stats of the whole cluster. Undefined shortly after the start of the node. */
  readonly cluster: HistoryPoint | undefined
  readonly page: QueuePage
}

/** The columns of the table, by their keys for `--sort`. */
const columns = {
  name: { head: 'QUEUE', value: ({ queue }: QueueRow) => queue },
  ready: { head: 'READY', value: ({ ready }: QueueRow) => ready },
  unsettled: { head: 'IN-FLIGHT', value: ({ unsettled }: QueueRow) => unsettled },
  delayed: { head: 'DELAYED', value: ({ delayed }: QueueRow) => delayed },
  consumers: { head: 'CONSUMERS', value: ({ consumers }: QueueRow) => consumers },
  published: { head: 'IN/S', value: ({ rates }: QueueRow) => rates?.published ?? '-' },
  delivered: { head: 'OUT/S', value: ({ rates }: QueueRow) => rates?.delivered ?? '-' },
  settled: { head: 'DONE/S', value: ({ rates }: QueueRow) => rates?.settled ?? '-' },
  age: { head: 'OLDEST', value: ({ oldestAgeMs }: QueueRow) => formatAge(oldestAgeMs) },
  blocked: { head: 'BLOCKED', value: ({ blocked = 0 }: QueueRow) => blocked },
} as const

/** How many queues `meshmq top` shows without `--limit` if standard output is not a terminal. */
const ROWS_BY_DEFAULT = 20
/** The number of lines on the screen above the first queue's row. */
const HEAD_LINES = 4
const ROWS_MAX = 500

const CLEAR = '\x1b[H\x1b[J'
/** The terminal escape sequence that moves the cursor to the first line, and clears that line. */
const FIRST_LINE = '\x1b[H\x1b[K'
const HIDE_CURSOR = '\x1b[?25l'
const SHOW_CURSOR = '\x1b[?25h'

export function addTopCommand(program: Command): void {
  const top = program
    .command('top')
    .description('watch the busiest queues: depth, throughput, and the age of the oldest message')
    .addOption(sortOption(Object.keys(columns), 'ready'))
    .option('--search <text>', 'only queues whose names contain this text')
    .option('--limit <n>', 'how many queues (default: as many as fit)', parseInteger(1, ROWS_MAX))
    .addOption(
      new Option('--every <duration>', 'refresh interval; a number without a unit is seconds')
        .argParser(parseDuration(SECOND_MS, 3_600 * SECOND_MS, 'seconds'))
        .default(5 * SECOND_MS, '5s'),
    )
    .option('--once', 'print the table once and exit')
    .option('--json', 'print each refresh as a JSON object on one line')
    .addHelpText(
      'after',
      `
Examples:
  $ meshmq top --sort age
  $ meshmq top --once --json | jq '.queues[].queue'

IN/S, OUT/S and DONE/S are messages published, delivered and settled per second. Ctrl-C ends the command.
BLOCKED appears when parents in flows wait for their children.
Without a terminal it prints the table once.`,
    )
  addSessionOptions(top).action(watchQueues)
}

async function watchQueues(options: TopOptions): Promise<void> {
  const { isTTY } = process.stdout
  const isOnce = options.once || (!isTTY && !options.json)
  await withStoppableClient(options, async (client, stop) => {
    if (isOnce || options.json) {
      do {
        await print(await fetchSample(client, options), options)
      } while (!isOnce && (await pause(options.every, stop)))
      return
    }
    await printBytes(HIDE_CURSOR)
    try {
      do {
        await draw(client, options)
      } while (await pause(options.every, stop))
    } finally {
      await printBytes(`${SHOW_CURSOR}\n`)
    }
  })
}

/** While no node answers, the last table stays, and the first line shows the error. */
async function draw(client: Client, options: TopOptions): Promise<void> {
  const width = process.stdout.columns
  try {
    const lines = await linesOf(await fetchSample(client, options), options)
    await printBytes(`${CLEAR}${lines.map((line) => line.slice(0, width)).join('\n')}`)
  } catch (error) {
    if (!(error instanceof MeshError) || !error.retryable) throw error
    await printBytes(`${FIRST_LINE}${error.message.slice(0, width)}`)
  }
}

async function fetchSample(client: Client, { sort, search, limit }: TopOptions): Promise<Sample> {
  const { isTTY, rows } = process.stdout
  const fitting = isTTY ? Math.max(1, rows - HEAD_LINES) : ROWS_BY_DEFAULT
  const [history, page] = await Promise.all([
    client.admin.history(),
    client.admin.queuePage({
      sort,
      descending: sort !== 'name',
      limit: limit ?? Math.min(fitting, ROWS_MAX),
      ...(search !== undefined && { search }),
    }),
  ])
  return { cluster: history.at(-1), page }
}

async function print(sample: Sample, options: TopOptions): Promise<void> {
  const { cluster, page } = sample
  if (options.json) return printJson({ at: new Date(), cluster, ...page })
  return printLine((await linesOf(sample, options)).join('\n'))
}

/** On a terminal long queue names are shortened, so that the numbers stay in view. */
async function linesOf({ cluster, page: { total, queues } }: Sample, { sort }: TopOptions): Promise<string[]> {
  const sum =
    cluster === undefined
      ? 'no rates yet'
      : `${cluster.published} in/s, ${cluster.settled} done/s, ${cluster.ready} ready, ${cluster.unsettled} in flight`
  const title = `${new Date().toTimeString().slice(0, 8)}  ${counted(total, 'queue')}, by ${columnName(sort)}: ${sum}`
  const showsBlocked = sort === 'blocked' || queues.some(({ blocked }) => blocked)
  const all = Object.values(columns).filter((column) => showsBlocked || column !== columns.blocked)
  const heads = all.map(({ head }) => head)
  const rows = queues.map((row) => all.map(({ value }) => value(row)))
  const width = process.stdout.isTTY && process.stdout.columns
  if (!width) return [title, '', ...tableLines(heads, rows)]
  const { terminalTable } = await import('../io/terminal-table.ts')
  return [title, '', ...terminalTable(heads, rows, width).lines]
}

/** Returns false as soon as the command has to end. */
async function pause(ms: number, stop: AbortSignal): Promise<boolean> {
  let timer: NodeJS.Timeout | undefined
  const passed = new Promise<void>((resolve) => {
    timer = setTimeout(resolve, ms)
  })
  await Promise.race([passed, aborted(stop)])
  clearTimeout(timer)
  return !stop.aborted
}

function formatAge(ms: number | undefined): string {
  if (ms === undefined) return '-'
  const seconds = Math.floor(ms / 1_000)
  if (seconds < 60) return `${seconds}s`
  if (seconds < 3_600) return `${Math.floor(seconds / 60)}m${seconds % 60}s`
  const hours = Math.floor(seconds / 3_600)
  return hours < 48 ? `${hours}h${Math.floor((seconds % 3_600) / 60)}m` : `${Math.floor(hours / 24)}d${hours % 24}h`
}
