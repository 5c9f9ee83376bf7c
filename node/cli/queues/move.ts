/** `meshmq queue move`, and the parts that it shares with `meshmq dlq redrive`: the progress line and Ctrl-C. */

import type { Command } from 'commander'
import { counted } from '../../../wire/counted.ts'
import { unreadOf } from '../../../wire/model/queue-stats.ts'
import { addSessionOptions, type SessionOptions, withStoppableClient } from '../connect/connect.ts'
import { confirm } from '../io/confirm.ts'
import { example, printJson, printLine, printNote } from '../io/output.ts'
import { parseInteger } from '../io/parse.ts'
import { Progress } from '../io/progress.ts'

interface MoveCommandOptions extends SessionOptions {
  readonly max?: number
  readonly unread?: boolean
  readonly rate?: number
  readonly yes?: boolean
  readonly json?: boolean
}

interface ProgressOptions {
  readonly onProgress: (moved: number) => void
  readonly signal: AbortSignal
}

export function addMoveCommand(queue: Command): void {
  const move = queue
    .command('move')
    .description('move the ready messages of a queue to another one')
    .argument('<from>', 'name of the queue')
    .argument('<to>', 'name of the other queue')
    .option('--max <n>', 'maximum number of messages, the oldest first', parseInteger(1))
    .option('--unread', 'for a group: also move the messages that it has not taken from its stream')
  addMovingOptions(move).addHelpText(
    'after',
    example(
      'meshmq queue move billing parking',
      'Ctrl-C ends the move. Under the memory alarm, it waits while the target has 1,000 messages.',
    ),
  )
  addSessionOptions(move).action(moveMessages)
}

export function addMovingOptions(command: Command): Command {
  return command
    .option('--rate <n>', 'maximum number of messages to move per second', parseInteger(1))
    .option('-y, --yes', 'do not ask for confirmation')
    .option('--json', 'print the number as JSON: moved')
}

async function moveMessages(from: string, to: string, options: MoveCommandOptions): Promise<void> {
  const { max, rate, unread, yes } = options
  await withStoppableClient(options, async (client, stop) => {
    const queue = client.queue(from)
    const stats = await queue.stats({ consistent: true, signal: stop })
    const left = unread ? 0 : unreadOf(stats)
    if (left > 0)
      printNote(`the group '${from}' keeps ${counted(left, 'unread message')} in its stream; --unread moves them too`)
    const ready = stats.ready - left
    const count = Math.min(ready, max ?? ready)
    if (!yes && count > 0) await confirm(`Move ${counted(count, 'message')} of the queue '${from}' to '${to}'?`)
    const choice = { to, max, unread, perSecond: rate }
    await withProgress(count, options.json, stop, (progressOptions) => queue.move({ ...choice, ...progressOptions }))
  })
}

/** Runs a move or redrive with a progress line, and prints the result. Resolves with the number of moved messages. */
export async function withProgress(
  count: number,
  isJson: boolean | undefined,
  stop: AbortSignal,
  start: (progressOptions: ProgressOptions) => Promise<number>,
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
    printNote(`stopped after ${counted(moved, 'moved message')}`)
    throw stop.reason
  } finally {
    progress.end()
  }
  await (isJson ? printJson({ moved }) : printLine(`moved ${counted(moved, 'message')}`))
  return moved
}
