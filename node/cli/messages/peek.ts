/** `meshmq queue peek`: prints the first ready messages of a queue without consuming them. */
import type { Command } from 'commander'
import { findTask } from '../../../client/admin/tasks.ts'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { example, printNote } from '../io/output.ts'
import { parseInteger } from '../io/parse.ts'
import { aboutPrinting, addPrintOptions, type PrintOptions, printerOf } from '../io/print-message.ts'

export const PEEKED_MAX = 100

interface PeekCommandOptions extends SessionOptions, PrintOptions {
  readonly max: number
}

export function addPeekCommand(queue: Command): void {
  const command = queue
    .command('peek')
    .description('print the first ready messages of a queue without consuming them')
    .argument('<name>', 'name of the queue')
    .option('--max <n>', 'maximum number of messages', parseInteger(1, PEEKED_MAX), 1)
    .addHelpText('after', example('meshmq queue peek billing --max 10', aboutPrinting.trim()))
  addSessionOptions(addPrintOptions(command)).action(peek)
}

function peek(name: string, options: PeekCommandOptions): Promise<void> {
  return withClient(options, async (client) => {
    const queue = client.queue(name)
    const messages = await queue.peek({ max: options.max })
    const print = printerOf(options)
    for (const message of messages) await print(message, await findTask(client.admin, name, message))
    if (messages.length > 0 || options.json) return
    const { unsettled, delayed, blocked = 0 } = await queue.stats()
    const parents = blocked === 0 ? '' : `, ${blocked} blocked by children`
    const others = unsettled + delayed + blocked === 0 ? '' : ` (${unsettled} in flight, ${delayed} delayed${parents})`
    printNote(`no message is ready in the queue '${name}'${others}`)
  })
}
