/** `meshmq queue receive`: pulls messages from a queue once, and prints them. */
import type { Command } from 'commander'
import type { Client, Message } from '../../../client/index.ts'
import { limits } from '../../../wire/limits.ts'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { parseDuration } from '../io/duration.ts'
import { example, hintWhile, printNote } from '../io/output.ts'
import { parseInteger } from '../io/parse.ts'
import { aboutPrinting, addPrintOptions, type PrintOptions, printerOf } from '../io/print-message.ts'

interface ReceiveCommandOptions extends SessionOptions, PrintOptions {
  readonly max: number
  readonly wait: number
  readonly ack?: boolean
}

export function addReceiveCommand(queue: Command): void {
  const command = queue
    .command('receive')
    .description('receive messages of a queue, print them, and requeue them')
    .argument('<name>', 'name of the queue')
    .option('--max <n>', 'maximum number of messages', parseInteger(1, limits.receiveMessagesMax), 1)
    .option(
      '--wait <duration>',
      'how long to wait for a message if there is none, such as 30s',
      parseDuration(0, limits.delayMsMax),
      0,
    )
    .option('--ack', 'acknowledge printed messages instead of requeueing them')
    .addHelpText('after', example('meshmq queue receive billing --max 10 --ack', aboutPrinting.trim()))
  addSessionOptions(addPrintOptions(command)).action(receive)
}

function receive(name: string, options: ReceiveCommandOptions): Promise<void> {
  return withClient(options, async (client) => {
    const receiving = client.queue(name).receive({ max: options.max, waitMs: options.wait })
    const messages = await hintWhile(`waiting up to ${options.wait / 1_000} s for a message of '${name}'`, receiving)
    await printAndSettle(messages, options)
    if (messages.length === 0 && !options.json) printNote(await whyNothing(client, name))
  })
}

/** Unacknowledged messages are requeued without counting towards `maxAttempts`. */
async function printAndSettle(messages: readonly Message[], options: ReceiveCommandOptions): Promise<void> {
  const print = printerOf(options)
  let printed = 0
  try {
    for (const message of messages) {
      await print(message)
      printed += 1
    }
  } finally {
    const release = (message: Message) => message.nack({ delayMs: 0, failed: false })
    await Promise.all(messages.map((message, i) => (options.ack && i < printed ? message.ack() : release(message))))
  }
}

/** Explains an empty result: a queue that has messages may be paused, or have only delayed and in-flight ones. */
async function whyNothing(client: Client, name: string): Promise<string> {
  const { unsettled, delayed, blocked, paused } = await client.queue(name).stats({ consistent: true })
  const reasons = []
  if (paused) reasons.push('it is paused')
  if (unsettled > 0) reasons.push(`${unsettled} in flight`)
  if (delayed > 0) reasons.push(`${delayed} delayed`)
  if (blocked !== undefined) reasons.push(`${blocked} blocked by children`)
  return `the queue '${name}' has no message to deliver${reasons.length === 0 ? '' : ` (${reasons.join(', ')})`}`
}
