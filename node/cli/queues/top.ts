/** `meshmq top`: a table of the busiest queues, which is drawn anew every few seconds. The node searches and sorts. */
import { type Command, Option } from 'commander'
import type { Client, HistoryPoint, QueuePage, QueueRow } from '../../../client/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import { aborted, addSessionOptions, type SessionOptions, withStoppableClient } from '../connect/connect.ts'
import { printBytes, printJson, tableLines } from '../io/output.ts'
import { parseInteger } from '../io/parse.ts'

interface TopOptions extends SessionOptions {
  readonly sort: keyof typeof columns
  readonly search?: string
  readonly limit?: number
  readonly every: number
  readonly once?: boolean
  readonly json?: boolean
}

interface Picture {
  /** Undefined shortly after the start of the node. */
  readonly cluster: HistoryPoint | undefined
  readonly page: QueuePage
}

/** The columns of the table: the key of `--sort`, with the head and the value. */
const columns = {
  name: { head: 'QUEUE', value: ({ queue }: QueueRow) => queue },
  ready: { head: 'READY', value: ({ ready }: QueueRow) => ready },
  unsettled: { head: 'UNSETTLED', value: ({ unsettled }: QueueRow) => unsettled },
  delayed: { head: 'DELAYED', value: ({ delayed }: QueueRow) => delayed },
  consumers: { head: 'CONSUMERS', value: ({ consumers }: QueueRow) => consumers },
  published: { head: 'IN/S', value: ({ rates }: QueueRow) => rates?.published ?? '-' },
  delivered: { head: 'OUT/S', value: ({ rates }: QueueRow) => rates?.delivered ?? '-' },
  settled: { head: 'DONE/S', value: ({ rates }: QueueRow) => rates?.settled ?? '-' },
  age: { head: 'OLDEST', value: ({ oldestAgeMs }: QueueRow) => formatAge(oldestAgeMs) },
} as const

/** Rows if nobody knows the height of the terminal. */
const ROWS_BY_DEFAULT = 20
/** The width of all columns but the names of queues, while the figures are short. */
const FIGURES_WIDTH = 70
const NAME_WIDTH_MIN = 12
/** Lines above the rows. */
const HEAD_LINES = 4
const ROWS_MAX = 500

const CLEAR = '\x1b[H\x1b[J'
/** Goes to the first line, and empties it. */
const FIRST_LINE = '\x1b[H\x1b[K'
const HIDE_CURSOR = '\x1b[?25l'
const SHOW_CURSOR = '\x1b[?25h'

export function addTopCommand(program: Command): void {
  const top = program
    .command('top')
    .description('watch the busiest queues: lengths, rates, and how old the oldest messages are')
    .addOption(new Option('--sort <column>', 'what comes first').choices(Object.keys(columns)).default('ready'))
    .option('--search <text>', 'only queues whose names contain this text')
    .option('--limit <n>', 'how many queues (default: as many as fit)', parseInteger(1, ROWS_MAX))
    .option('--every <seconds>', 'seconds between two pictures', parseInteger(1, 3_600), 5)
    .option('--once', 'print one picture and end')
    .option('--json', 'print each picture as a JSON object on one line')
    .addHelpText(
      'after',
      `
Examples:
  $ meshmq top --sort age
  $ meshmq top --once --json | jq '.queues[].queue'

IN/S, OUT/S and DONE/S are messages a second that are published, delivered and settled. Ctrl-C ends the command. Without a terminal it prints one picture.`,
    )
  addSessionOptions(top).action(watchQueues)
}

async function watchQueues(options: TopOptions): Promise<void> {
  const { isTTY } = process.stdout
  const isOnce = options.once || (!isTTY && !options.json)
  await withStoppableClient(options, async (client, stop) => {
    if (isOnce || options.json) {
      do {
        await print(await look(client, options), options)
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

/** While no node answers, the last picture stays, and the first line says why it is old. */
async function draw(client: Client, options: TopOptions): Promise<void> {
  const width = process.stdout.columns
  try {
    const lines = linesOf(await look(client, options), options, Math.max(NAME_WIDTH_MIN, width - FIGURES_WIDTH))
    await printBytes(`${CLEAR}${lines.map((line) => line.slice(0, width)).join('\n')}`)
  } catch (error) {
    if (!(error instanceof MeshError) || !error.retryable) throw error
    await printBytes(`${FIRST_LINE}${error.message.slice(0, width)}`)
  }
}

async function look(client: Client, { sort, search, limit }: TopOptions): Promise<Picture> {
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

function print(picture: Picture, options: TopOptions): Promise<void> {
  const { cluster, page } = picture
  if (options.json) return printJson({ at: new Date(), cluster, ...page })
  return printBytes(`${linesOf(picture, options).join('\n')}\n`)
}

/** Longer names of queues are cut, so that the figures stay in view. */
function linesOf(
  { cluster, page: { total, queues } }: Picture,
  { sort }: TopOptions,
  nameMax = Number.POSITIVE_INFINITY,
): string[] {
  const sum =
    cluster === undefined
      ? 'no rates yet'
      : `${cluster.published} in/s, ${cluster.settled} done/s, ${cluster.ready} ready, ${cluster.unsettled} unsettled`
  const title = `${new Date().toTimeString().slice(0, 8)}  ${total} queues, by ${sort}: ${sum}`
  const all = Object.values(columns)
  const rows = queues.map((row) => {
    const queue = row.queue.length > nameMax ? `${row.queue.slice(0, nameMax - 1)}…` : row.queue
    return all.map(({ value }) => value({ ...row, queue }))
  })
  return [
    title,
    '',
    ...tableLines(
      all.map(({ head }) => head),
      rows,
    ),
  ]
}

/** Returns false as soon as the command has to end. */
async function pause(seconds: number, stop: AbortSignal): Promise<boolean> {
  let timer: NodeJS.Timeout | undefined
  const passed = new Promise<void>((resolve) => {
    timer = setTimeout(resolve, 1_000 * seconds)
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
