/** `meshmq redis keys` and `meshmq redis show`: browse the keys of Redis clients. */
import type { Command } from 'commander'
import { findTask } from '../../../client/admin/tasks.ts'
import type { Client, RedisKey } from '../../../client/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import { taskText } from '../../../wire/frameworks/task.ts'
import { shellWord } from '../../base/shell-word.ts'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { example, printJson, printLine, printNote, printTable } from '../io/output.ts'
import { parseInteger } from '../io/parse.ts'
import { approximateSize } from '../io/size.ts'
import { escapeControls } from '../io/terminal-text.ts'

const HEADERS = ['KEY', 'TYPE', 'FORM', 'LENGTH', 'SIZE', 'TTL']

interface PageOptions extends SessionOptions {
  readonly max: number
  readonly after?: string
  readonly offset?: number
  readonly json?: boolean
}

export function addKeyCommands(redis: Command): void {
  const keys = redis
    .command('keys')
    .description('list keys with their type, form, size and TTL')
    .argument('[prefix]', 'only keys that begin with this text; db3.cart: searches only database 3')
    .option('--max <n>', 'maximum number of keys', parseInteger(1, 500), 50)
    .option('--after <name>', 'begin after this key')
    .option('--json', 'print a JSON object: keys, next')
    .addHelpText('after', example('meshmq redis keys bull:emails:'))
  addSessionOptions(keys).action(listKeys)
  const show = redis
    .command('show')
    .description("print a page of a key's content")
    .argument('<name>', "name of the key, as 'meshmq redis keys' prints it")
    .option('--max <n>', 'maximum number of elements', parseInteger(1, 500), 50)
    .option('--offset <n>', 'skip this many elements, or bytes of a string', parseInteger(0))
    .option('--json', 'print a JSON object')
    .addHelpText('after', example('meshmq redis show bull:emails:17'))
  addSessionOptions(show).action((name: string, options: PageOptions) =>
    withClient(options, (client) => showKey(client, name, options)),
  )
}

async function listKeys(prefix: string | undefined, options: PageOptions): Promise<void> {
  const { after, max: limit } = options
  const page = await withClient(options, ({ admin }) => admin.redisKeys({ prefix, after, limit }))
  if (options.json) return printJson(page)
  if (page.isIncomplete) return printNote('the search gave up among keys that you may not read: give a longer prefix')
  if (page.keys.length === 0) return printLine('no key that you may read matches')
  await printTable(HEADERS, page.keys.map(keyRow), ['KEY'])
  if (page.next !== undefined) printNote(`for the next page add --after ${shellWord(escapeControls(page.next))}`)
}

async function showKey({ admin }: Client, name: string, { offset, max: limit, json }: PageOptions): Promise<void> {
  const key = await admin.redisKey(name, { offset, limit })
  if (key === undefined) throw new MeshError('NotFound', `there is no key '${name}'`)
  const elements = []
  for (const element of key.elements)
    elements.push({ ...element, task: await findTask(admin, name, { body: element.value }) })
  if (json) return printJson({ ...key, elements })
  await printTable(HEADERS, [keyRow(key)], ['KEY'])
  if (elements.length > 0) await printLine('')
  for (const { label, value, isTruncated, task } of elements) {
    const text = task === undefined ? `${value}${isTruncated ? '…' : ''}` : taskText(task)
    await printLine(escapeControls(label === undefined ? text : `${label}  ${text}`))
  }
  const word = shellWord(escapeControls(name))
  if (key.form === 'queue') printNote(`for its elements run: meshmq message ls ${word}`)
  if (key.form === 'stream') printNote(`for its entries run: meshmq stream read ${word}`)
  if (key.next !== undefined) printNote(`for the next page add --offset ${key.next}`)
}

function keyRow({ name, type, form, length, bytes, ttlMs }: RedisKey): (string | number)[] {
  const [size, ttl] = [bytes === undefined ? '-' : approximateSize(bytes), ttlMs && `${Math.ceil(ttlMs / 1_000)}s`]
  return [escapeControls(name), type ?? '-', form, length ?? '-', size, ttl ?? '-']
}
