/** `meshmq queue move`, and what it shares with `meshmq dlq redrive`: progress, and an end by Ctrl-C. */
import type { Command } from 'commander'
import { addSessionOptions, type SessionOptions, withStoppableClient } from '../connect/connect.ts'
import { confirm } from '../io/confirm.ts'
import { example, printJson, printLine, printNote } from '../io/output.ts'
import { parseInteger } from '../io/parse.ts'
import { Progress } from '../io/progress.ts'

interface MoveCommandOptions extends SessionOptions {
  readonly max?: number
  readonly rate?: number
  readonly yes?: boolean
  readonly json?: boolean
}

/** What the call of the SDK gets from `follow`. */
interface Following {
  readonly onProgress: (moved: number) => void
  readonly signal: AbortSignal
}

export function addMoveCommand(queue: Command): void {
  const move = queue
    .command('move')
    .description('move the messages that wait in a queue to another one')
    .argument('<from>', 'name of the queue')
    .argument('<to>', 'name of the other queue')
    .option('--max <n>', 'how many messages at most, the oldest first', parseInteger(1))
  addMovingOptions(move).addHelpText('after', example('meshmq queue move billing parking', 'Ctrl-C ends the move.'))
  addSessionOptions(move).action(moveMessages)
}

export function addMovingOptions(command: Command): Command {
  return command
    .option('--rate <n>', 'how many messages to move in a second at most', parseInteger(1))
    .option('-y, --yes', 'do not ask')
    .option('--json', 'print the number as JSON: moved')
}

async function moveMessages(from: string, to: string, options: MoveCommandOptions): Promise<void> {
  const { max, rate, yes } = options
  await withStoppableClient(options, async (client, stop) => {
    const queue = client.queue(from)
    const { ready } = await queue.stats({ consistent: true, signal: stop })
    const count = Math.min(ready, max ?? ready)
    if (!yes && count > 0) await confirm(`Move ${count} messages of the queue '${from}' to '${to}'?`)
    const choice = { to, ...(max !== undefined && { max }), ...(rate !== undefined && { perSecond: rate }) }
    await follow(count, options.json, stop, (following) => queue.move({ ...choice, ...following }))
  })
}

/** Shows how far the work is. Resolves with the number of moved messages. */
export async function follow(
  count: number,
  isJson: boolean | undefined,
  stop: AbortSignal,
  start: (following: Following) => Promise<number>,
): Promise<number> {
  let moved = 0
  const progress = new Progress((done, perSecond) => {
    const share = count > 0 ? ` (${Math.min(100, Math.floor((100 * done) / count))} %)` : ''
    return `moved ${done} of ${count}${share}, ${perSecond} a second; Ctrl-C ends it`
  })
  const onProgress = (number: number) => {
    moved = number
    if (!isJson) progress.update(number)
  }
  try {
    moved = await start({ onProgress, signal: stop })
  } catch (error) {
    if (!stop.aborted) throw error
    progress.end()
    printNote(`stopped after ${moved} moved messages`)
    throw stop.reason
  } finally {
    progress.end()
  }
  await (isJson ? printJson({ moved }) : printLine(`moved ${moved} messages`))
  return moved
}
