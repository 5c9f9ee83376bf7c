/** `meshmq stream read`: prints the messages of a stream without removing them. */
import type { Command } from 'commander'
import type { Client, StreamMessage } from '../../../client/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import { addSessionOptions, type SessionOptions, withStoppableClient } from '../connect/connect.ts'
import { printHint } from '../io/output.ts'
import { collectList, parseInteger } from '../io/parse.ts'
import { addPrintOptions, type PrintOptions, printStreamMessage } from '../io/print-message.ts'
import { addStartOptions, type StartOptions, startOf } from '../io/stream-start.ts'

interface ReadCommandOptions extends SessionOptions, PrintOptions, StartOptions {
  readonly follow?: boolean
  readonly max?: number
  readonly key?: string
  readonly match?: readonly string[]
}

export function addReadCommand(stream: Command): void {
  const command = stream
    .command('read')
    .description('print the messages of a stream; the stream keeps them')
    .argument('<name>', 'name of the stream')
  addStartOptions(
    command,
    'begin at the oldest message (default), at the last one of each partition, or wait for new ones',
  )
    .option('--key <key>', 'only the messages with this key; the stream must keep keys')
    .option('--match <pattern>', 'only the messages whose topics match; repeatable', collectList)
    .option('-f, --follow', 'wait for new messages at the end')
    .option('--max <n>', 'exit after this many messages', parseInteger(1))
  addPrintOptions(
    command,
    'partition, offset, position, id, topic, timestamp, headers, body, and key, contentType, deadLetters and kafka if there are any',
  )
  addSessionOptions(command).addHelpText(
    'after',
    `
Examples:
  $ meshmq stream read orders --max 10
  $ meshmq stream read orders --time 2027-01-31T09:00 --follow
  $ meshmq stream read orders --json > seen.jsonl
  $ meshmq stream read orders --after "$(tail -1 seen.jsonl | jq -r .position)"

Each message is a line with its partition and offset, its topic and its body, as in
  0:17 orders.created hello
Bodies are printed as by 'meshmq sub', but bytes that are UTF-8 text are printed as text.`,
  )
  command.action((name: string, options: ReadCommandOptions) =>
    withStoppableClient(options, (client, stop) => printMessages(client, name, options, stop)),
  )
}

/**
 * Prints the messages of a stream. A stop signal is the normal end of a reader that follows the stream. Any other
 * reader counts as interrupted, since its output is incomplete.
 */
async function printMessages(client: Client, name: string, options: ReadCommandOptions, stop: AbortSignal) {
  const follow = options.follow === true || options.from === 'new'
  const { key, match } = options
  const reader = client.stream(name).read({ from: startOf(options), key, match, follow, signal: stop })
  let last: StreamMessage | undefined
  let printed = 0
  try {
    await reader.position()
    if (follow) printHint(`following the stream '${name}'; Ctrl-C ends it`)
    for await (const message of reader) {
      await printStreamMessage(message, options)
      last = message
      if (++printed === options.max) break
    }
  } catch (error) {
    if (!stop.aborted) throw withGapAdvice(error, name)
    if (!follow) throw stop.reason
  }
  if (options.json || options.raw) return
  if (last !== undefined) printHint(`to continue: --after ${last.position}`)
  else if (!follow) printHint(`the stream '${name}' has no messages from there on`)
}

function withGapAdvice(error: unknown, name: string): unknown {
  if (!(error instanceof MeshError) || error.code !== 'OffsetGone') return error
  const cause = `'meshmq stream info ${name}' shows the retention and the offsets that are left`
  const message = `${error.message}; ${cause}, and --from first begins at the oldest message`
  return new MeshError(error.code, message, { outcome: error.outcome })
}
