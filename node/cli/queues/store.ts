/** `meshmq store`: creates, shows and deletes key-value stores, and reads and writes their keys. */

import type { Command } from 'commander'
import type { Store, StoreOptions } from '../../../client/index.ts'
import { counted } from '../../../wire/counted.ts'
import { MeshError } from '../../../wire/errors.ts'
import { limits } from '../../../wire/limits.ts'
import { clusterLimits } from '../../../wire/model/cluster-limits.ts'
import { addSessionOptions, type SessionOptions, withClient, withStoppableClient } from '../connect/connect.ts'
import { addBodyOptions, type BodyOptions, exactValueOf, readContent } from '../io/body.ts'
import { confirm } from '../io/confirm.ts'
import { parseDuration } from '../io/duration.ts'
import { example, printHint, printJson, printLine, printTable } from '../io/output.ts'
import { parseInteger } from '../io/parse.ts'
import { describeBody } from '../io/print-message.ts'
import { parseSize } from '../io/size.ts'
import { addReadOptions } from './queue.ts'

type Flags = SessionOptions & { readonly [Flag in 'json' | 'local' | 'yes']?: boolean }

interface WriteOptions extends Flags, BodyOptions {
  readonly ttl?: number
  readonly ifRevision?: number
  readonly ifAbsent?: boolean
}

export function addStoreCommands(program: Command): void {
  const store = program.command('store').description('manage key-value stores, and read and write their keys')
  const named = (name: string, text: string, sample: string) =>
    store
      .command(name)
      .description(text)
      .argument('<name>', 'name of the store')
      .addHelpText('after', example(`meshmq store ${name} ${sample}`))
  const keyed = (name: string, text: string, sample: string) => named(name, text, sample).argument('<key>', 'the key')
  const ifRevision = ['--if-revision <n>', 'fail unless the value has this revision', parseInteger(0)] as const

  const list = store.command('ls').alias('list').description('list stores').option('--json', 'print a JSON array')
  addReadOptions(list.addHelpText('after', example('meshmq store ls'))).action(listStores)
  const declare = named('declare', 'create a store, or raise its limits', 'settings --max-keys 1000')
    .alias('create')
    .option('--max-keys <n>', 'the most keys (default: 100000)', parseInteger(1, clusterLimits.storeKeys.highest))
    .option('--max-bytes <size>', 'the most bytes of keys and values (default: 64MiB)', parseSize)
  addSessionOptions(declare).action((name: string, options: SessionOptions & StoreOptions) =>
    withStore(name, options, (each) => each.declare({ maxKeys: options.maxKeys, maxBytes: options.maxBytes })),
  )
  const get = keyed('get', 'print the value of a key', 'settings theme')
  addSessionOptions(get.option('--json', 'print value, revision, timestamp and expiresAt')).action(printValue)
  const set = addBodyOptions(
    keyed('set', 'give a key a value', 'settings theme dark').argument('[value]', 'text, or - for standard input'),
  )
    .option('--ttl <duration>', 'delete the key after this time', parseDuration(1, limits.ageMsMax))
    .option(...ifRevision)
    .option('--if-absent', 'fail if the key has a value')
    .option('--json', 'print the revision as a JSON object')
  addSessionOptions(set).action(setValue)
  const unset = keyed('unset', 'delete a key', 'settings theme').option(...ifRevision)
  addSessionOptions(unset).action((name: string, key: string, options: WriteOptions) =>
    withStore(name, options, (each) => each.delete(key, { ifRevision: options.ifRevision })),
  )
  const keys = named('keys', 'list the keys', 'settings user.').argument('[prefix]', 'only keys that begin with this')
  addSessionOptions(keys.option('--json', 'print a JSON array')).action(listKeys)
  const watch = named('watch', 'print the values, and then their changes', 'settings')
    .argument('[prefix]', 'only keys that begin with this')
    .option('--key <key>', 'only this key')
    .option('--json', 'one JSON object a line: key, revision, deleted, value')
  addSessionOptions(watch).action(watchKeys)
  const remove = named('rm', 'delete a store with all its keys', 'settings').option(
    '-y, --yes',
    'do not ask for confirmation',
  )
  addSessionOptions(remove).action(dropStore)
  store.addHelpText(
    'after',
    `
Examples:
  $ meshmq store declare settings
  $ meshmq store set settings theme dark
  $ meshmq store get settings theme`,
  )
}

function withStore<T>(name: string, options: SessionOptions, use: (store: Store) => Promise<T>): Promise<T> {
  return withClient(options, (client) => use(client.store(name)))
}

async function listStores(options: Flags): Promise<void> {
  const streams = await withClient(options, (client) => client.admin.streams({ consistent: !options.local }))
  const stores = streams.flatMap(({ stream: store, keys = 0, bytes, maxKeys = 0, maxBytes }) => {
    return maxBytes === undefined ? [] : { store, keys, bytes, maxKeys, maxBytes }
  })
  if (options.json) return printJson(stores)
  if (stores.length === 0) return printLine('no stores')
  await printTable(['STORE', 'KEYS', 'BYTES', 'MAX-KEYS', 'MAX-BYTES'], stores.map(Object.values))
}

async function printValue(name: string, key: string, options: Flags): Promise<void> {
  const entry = await withStore(name, options, (store) => store.get(key))
  if (entry === undefined) throw new MeshError('NotFound', `the key '${key}' of '${name}' has no value`)
  await (options.json ? printJson(entry) : printLine(describeBody(entry.value)))
}

async function setValue(name: string, key: string, value: string | undefined, options: WriteOptions): Promise<void> {
  if (options.ifAbsent && options.ifRevision !== undefined) {
    throw new MeshError('Validation', 'the condition is either --if-absent or --if-revision, not both')
  }
  const content = await readContent(value, options)
  if (content === undefined) throw new MeshError('Validation', 'give a value, - for standard input, or --file')
  const given = { ttlMs: options.ttl, ifRevision: options.ifAbsent ? null : options.ifRevision }
  const result = await withStore(name, options, (store) => store.set(key, exactValueOf(content), given))
  if (options.json) await printJson(result)
}

async function listKeys(name: string, prefix: string | undefined, options: Flags): Promise<void> {
  const keys = await withStore(name, options, (store) => store.keys(prefix))
  if (options.json) return printJson(keys)
  for (const key of keys) await printLine(key)
}

function watchKeys(
  name: string,
  prefix: string | undefined,
  options: Flags & { readonly key?: string },
): Promise<void> {
  if (prefix !== undefined && options.key !== undefined)
    throw new MeshError('Validation', 'give either a prefix or --key')
  const keys = options.key ?? { prefix: prefix ?? '' }
  return withStoppableClient(options, async (client, signal) => {
    const onCurrent = () => printHint('there are no more values; waiting for changes')
    for await (const change of client.store(name).watch(keys, { signal, onCurrent })) {
      const text = change.deleted ? `deleted ${change.key}` : `set ${change.key} ${describeBody(change.value)}`
      await (options.json ? printJson(change) : printLine(text))
    }
  })
}

/** A missing store is an error here, unlike in the SDK, since the name is most likely mistyped. */
function dropStore(name: string, options: Flags): Promise<void> {
  return withStore(name, options, async (store) => {
    const { keys } = await store.stats({ consistent: true })
    if (keys > 0 && !options.yes) await confirm(`Delete the store '${name}' with its ${counted(keys, 'key')}?`)
    await store.drop()
  })
}
