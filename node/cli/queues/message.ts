/**
 * `meshmq message`: lists, shows, removes and promotes single messages of a queue. These are not commands of `queue`,
 * where `ls` and `remove` act on whole queues.
 */

import { type Command, Option } from 'commander'
import { findTask } from '../../../client/admin/tasks.ts'
import type { ListedMessage, MessageSelector, MessageState, Queue } from '../../../client/index.ts'
import { counted } from '../../../wire/counted.ts'
import { MeshError } from '../../../wire/errors.ts'
import { limits } from '../../../wire/limits.ts'
import { messageStates } from '../../../wire/model/queued-message.ts'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { example, printJson, printLine, printNote, printTable } from '../io/output.ts'
import { parseInteger } from '../io/parse.ts'
import { printRaw } from '../io/print-message.ts'
import { addFilter, type Filter, filterOf } from './dlq.ts'
import { describeListed, listedAsJson, listedTable } from './message-format.ts'

interface MessageOptions extends SessionOptions, Filter {
  readonly json?: boolean
}

interface ListOptions extends MessageOptions {
  readonly state: MessageState
  readonly max: number
  readonly after?: string
  readonly newestFirst?: boolean
}

interface SelectOptions extends MessageOptions {
  readonly dedupId?: boolean
  readonly raw?: boolean
  readonly abortRunning?: boolean
}

const changes = {
  remove: { done: 'removed', absent: 'has no message' },
  promote: { done: 'promoted', absent: 'has no delayed message' },
} as const

/** `meshmq message ls` fetches no further messages once the bodies that it has fetched total this many bytes. */
const PAGE_BYTES_MAX = 16 * 1024 * 1024

export function addMessageCommands(program: Command): void {
  const message = program.command('message').description('list, show, remove and promote single messages of a queue')
  const add = (name: string, text: string) =>
    message.command(name).description(text).argument('<queue>', 'name of the queue')
  const list = add('ls', 'list one page of the ready, delayed, in-flight or blocked messages')
    .alias('list')
    .addOption(new Option('--state <state>', 'which messages').choices(messageStates).default('ready'))
    .option('--max <n>', 'maximum number of messages', parseInteger(1, limits.namedMessagesMax), 20)
    .option('--newest-first', 'begin with the ready message that arrived last')
    .option('--after <cursor>', 'continue after the page that printed this cursor')
    .option('--json', 'print a JSON object: messages, and next unless it is the last page')
    .addHelpText('after', example('meshmq message ls billing --state delayed'))
  addSessionOptions(addFilter(list)).action(listMessages)
  const show = add('show', 'show one message with its state, headers, body and errors')
    .argument('<id>', 'id of the message')
    .option('--json', 'print a JSON object')
    .addOption(new Option('--raw', 'the body alone, as it was published, without a line feed').conflicts('json'))
    .addHelpText('after', example('meshmq message show billing qm2x9k4c-0-40960-17'))
  addSelectOptions(show).action(showMessage)
  const remove = add('rm', 'delete messages in any state, without dead letters; their handlers are aborted')
    .alias('remove')
    .option('--abort-running', 'for a parent in a flow, also abort the handlers of its running descendants')
    .addHelpText('after', example('meshmq message rm billing qm2x9k4c-0-40960-17'))
  addChange(remove, 'remove')
  const promote = add('promote', 'make delayed messages due now, also those that wait for a retry')
  addChange(promote.addHelpText('after', example('meshmq message promote billing --dedup-id invoice-7')), 'promote')
  message.addHelpText(
    'after',
    `
Examples:
  $ meshmq message ls billing --state delayed
  $ meshmq message ls meshmq.dead-letters --origin billing
  $ meshmq message show meshmq.dead-letters qm2x9k4c-0-40960-17
  $ meshmq dlq redrive --id qm2x9k4c-0-40960-17`,
  )
}

function addSelectOptions(command: Command): Command {
  command.option('--dedup-id', 'name messages by the --dedup-id that they were published with')
  return addSessionOptions(addFilter(command))
}

function addChange(command: Command, change: keyof typeof changes): void {
  command
    .argument('<id...>', 'ids of the messages')
    .option('--json', `print the number as JSON: ${changes[change].done}`)
  addSelectOptions(command).action((name: string, ids: string[], options: SelectOptions) =>
    withClient(options, (client) => changeMessages(client.queue(name), change, ids, options)),
  )
}

async function listMessages(name: string, options: ListOptions): Promise<void> {
  const { messages, next, tasks } = await withClient(options, async (client) => {
    const page = await fetchPage(client.queue(name), options)
    const tasks = []
    for (const message of page.messages) tasks.push(await findTask(client.admin, name, message))
    return { ...page, tasks }
  })
  if (options.json) return printJson({ messages: messages.map((each, i) => listedAsJson(each, tasks[i])), next })
  if (messages.length === 0) return printLine(`no ${options.state} messages`)
  const { headers, rows } = await listedTable(options.state, messages, tasks)
  await printTable(headers, rows, headers.slice(0, 2))
  if (next !== undefined) printNote(`for the next page add --after '${next}'`)
}

/** May take several requests, since a node may return a short or empty page even though more messages follow. */
async function fetchPage(queue: Queue, options: ListOptions): Promise<{ messages: ListedMessage[]; next?: string }> {
  const { state, max, newestFirst } = options
  const messages: ListedMessage[] = []
  let { after } = options
  let bytes = 0
  do {
    const page = await queue.list({ state, newestFirst, after, max: max - messages.length, ...filterOf(options) })
    messages.push(...page.messages)
    bytes += page.messages.reduce((sum, { raw }) => sum + raw.length, 0)
    after = page.next
    if (after === undefined) return { messages }
  } while (messages.length < max && bytes < PAGE_BYTES_MAX)
  return { messages, next: after }
}

async function showMessage(name: string, id: string, options: SelectOptions): Promise<void> {
  const { message, task } = await withClient(options, async (client) => {
    const message = await client.queue(name).get(selectorOf(id, options), filterOf(options))
    return { message, task: message && (await findTask(client.admin, name, message)) }
  })
  if (message === undefined) throw new MeshError('NotFound', `the queue '${name}' has no message ${id}`)
  if (options.json) return printJson(listedAsJson(message, task))
  await (options.raw ? printRaw(message) : printLine(describeListed(message, task)))
}

/** If an id is not found, the other messages are still changed, and then the command fails. */
async function changeMessages(queue: Queue, change: keyof typeof changes, ids: string[], options: SelectOptions) {
  const { done, absent } = changes[change]
  const choice = { ...filterOf(options), ...(options.abortRunning && { abortRunning: true }) }
  const missing: string[] = []
  let count = 0
  try {
    for (const id of new Set(ids)) {
      if (await queue[change](selectorOf(id, options), choice)) count++
      else missing.push(id)
    }
  } finally {
    // Print how many messages were removed or promoted even after a failure, since those changes stay in effect.
    if (count > 0)
      await (options.json ? printJson({ [done]: count }) : printLine(`${done} ${counted(count, 'message')}`))
  }
  if (missing.length > 0) throw new MeshError('NotFound', `the queue '${queue.name}' ${absent} ${missing.join(', ')}`)
}

export function selectorOf(id: string, { dedupId }: SelectOptions): MessageSelector {
  return dedupId ? { dedupId: id } : id
}
