/** `meshmq sub`: prints messages as they arrive, and acknowledges each one once it is printed. */
import type { Command } from 'commander'
import type { Client } from '../../../client/index.ts'
import { limits } from '../../../wire/limits.ts'
import { aborted, addSessionOptions, type SessionOptions, withStoppableClient } from '../connect/connect.ts'
import { ConcurrencyLimit } from '../io/concurrency-limit.ts'
import { printHint } from '../io/output.ts'
import { parseInteger } from '../io/parse.ts'
import { aboutPrinting, addPrintOptions, type PrintOptions, printerOf } from '../io/print-message.ts'

interface SubscribeCommandOptions extends SessionOptions, PrintOptions {
  readonly queue?: string
  readonly count?: number
  readonly prefetch: number
}

export function addSubscribeCommand(program: Command): void {
  const command = program
    .command('sub')
    .alias('subscribe')
    .description('print messages whose topic matches, and acknowledge them')
    .argument('<pattern>', 'a topic; * stands for one word, # for any number')
    .option('-q, --queue <name>', 'consume from this durable queue, bound to the pattern; without it only new messages')
    .option('-n, --count <n>', 'exit after this many messages', parseInteger(1))
    .option('--prefetch <n>', 'unacknowledged messages at a time', parseInteger(1, limits.prefetchMax), 100)
  addPrintOptions(command)
  addSessionOptions(command).addHelpText(
    'after',
    `
Examples:
  $ meshmq sub 'orders.*'
  $ meshmq sub 'orders.#' --queue billing --json
  $ meshmq sub 'orders.#' --queue billing --count 10
  $ meshmq sub invoices --queue invoices --count 1 --raw > invoice.xml
${aboutPrinting}

Ctrl-C ends it. A message that was not printed is requeued.`,
  )
  command.action((pattern: string, options: SubscribeCommandOptions) =>
    withStoppableClient(options, (client, stop) => printMessages(client, pattern, options, stop)),
  )
}

/** Rejects if printing fails. The unprinted messages are requeued, which does not count towards `maxAttempts`. */
async function printMessages(
  client: Client,
  pattern: string,
  options: SubscribeCommandOptions,
  stop: AbortSignal,
): Promise<void> {
  const { queue, count = Number.POSITIVE_INFINITY } = options
  const messages = client.subscribe(pattern, {
    prefetch: Math.min(options.prefetch, count),
    ...(queue === undefined ? {} : { queue }),
  })
  // On a stop signal, drain the client. That ends the message loop, and lets the acks of printed messages complete.
  void aborted(stop).then(() => client.drain())
  printHint(
    `waiting for messages of '${pattern}'${queue === undefined ? '' : ` in the queue '${queue}'`}; Ctrl-C ends it`,
  )
  const print = printerOf(options)
  const acks = new ConcurrencyLimit(options.prefetch)
  let printed = 0
  for await (const message of messages) {
    try {
      await print(message)
    } catch (error) {
      await message.nack({ delayMs: 0, failed: false })
      throw error
    }
    await acks.add(message.ack())
    printed += 1
    if (printed < count) continue
    await acks.settled()
    return
  }
  await acks.settled()
}
