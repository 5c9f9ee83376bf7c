import { describe, expect, it } from 'vitest'
import { checkArrows, checkCycles, checkFolderSizes, FOLDER_FILES_MAX } from './arrows.ts'
import { checkAnchors, checkLimits, checkLogMessages, checkPaths, checkQuotes, checkTable } from './documents.ts'
import { checkAdapterClocks, checkPurity } from './purity.ts'
import {
  checkAwaitedProperties,
  checkDeadExports,
  checkDeadFiles,
  checkDefaultExports,
  checkHeaders,
  checkPropertySeed,
  checkTodoNotes,
  checkTrapNumbers,
} from './shape.ts'
import { sourcesOf } from './sources.ts'

/** A tree without violations. Each test adds one file with a violation. */
const clean = {
  'raft/index.ts': "export { a } from './log.ts'",
  'raft/log.ts': 'export const a = 1',
  'wire/values/msgpack.ts': "import { Packr } from 'msgpackr'",
  'wire/limits.ts': 'export const a = 1',
  'wire/frame.ts': "export * from './limits.ts'",
  'node/machine/index.ts': "export * from './machine.ts'",
  'node/machine/machine.ts': "import '../../wire/frame.ts'",
  'client/index.ts': "import '../wire/frame.ts'\nimport { nanoid } from 'nanoid'",
  'client/connection/ws-socket.ts': "import { WebSocket } from 'ws'",
  'client/raw/index.ts': '',
  'node/adapters/shared/adapter.ts': '',
  'node/adapters/one/adapter.ts': "import '../../../client/raw/index.ts'\nimport '../shared/adapter.ts'",
  'node/adapters/one/definition.ts': "import type { A } from '../shared/adapter.ts'\nconst a = import('./adapter.ts')",
  'node/adapters/list.ts': "import { one } from './one/definition.ts'",
}

describe('the check of imports', () => {
  it('accepts a tree that follows the table', () => {
    expect(checkArrows(sourcesOf(clean))).toEqual([])
  })

  it.each([
    ['raft/x.ts', "import '../wire/frame.ts'", 'raft may not import wire'],
    ['raft/x.ts', "import { readFileSync } from 'node:fs'", 'node is not for this file'],
    ['raft/x.ts', "import ws from 'ws'", 'ws is not for this file'],
    ['wire/x.ts', "import { unpack } from 'msgpackr'", 'msgpackr is not for this file'],
    ['wire/x.ts', "import type { Entry } from '../raft/index.ts'", 'wire may not import raft'],
    ['node/machine/x.ts', "import '../../raft/index.ts'", 'machine may not import raft'],
    ['node/machine/x.ts', "import 'level'", 'level is not for this file'],
    ['node/machine/apply/x.ts', "import '../kafka/y.ts'", 'only node/machine/protocols.ts may import'],
    ['node/machine/redis/x.ts', "import '../kafka/y.ts'", 'only node/machine/protocols.ts may import'],
    ['node/machine/state/x.ts', "import '../protocols.ts'", 'protocols.ts is above node/machine/state'],
    ['client/x.ts', "export * from '../node/machine/index.ts'", 'client may not import machine'],
    ['client/x.ts', "import { WebSocket } from 'ws'", 'ws is not for this file'],
    ['client/x.ts', "const later = await import('../raft/index.ts')", 'client may not import raft'],
    ['client/x.ts', "type A = import('../raft/index.ts').a", 'client may not import raft'],
    ['wire/model/x.ts', "import '../values/msgpack.ts'", 'wire/values is above wire/model'],
    ['client/base/x.ts', "import '../index.ts'", 'client/. is above client/base'],
    ['wire/x.ts', "import './gone.ts'", 'no such file'],
    ['node/gateway/x.ts', "import '../machine/machine.ts'", 'machine is imported only through node/machine/index.ts'],
    ['node/gateway/x.ts', "import '../server.ts'", 'gateway may not import server'],
    ['node/cli/x.ts', "import '../server.ts'", 'server is imported only through node/index.ts'],
    ['node/server.ts', "import './cli/main.ts'", 'server may not import cli'],
    ['node/server.ts', "import './adapters/one/adapter.ts'", 'server may not import adapter'],
    ['node/adapters/two/x.ts', "import '../one/adapter.ts'", 'node/adapters/two may not import node/adapters/one'],
    ['node/adapters/two/x.ts', "import '../../../client/raw/raw-client.ts'", 'adapter may not import client'],
    ['node/adapters/two/x.ts', "import '../../listeners/listener.ts'", 'adapter may not import listeners'],
    ['node/adapters/two/x.ts', "import '../../machine/index.ts'", 'adapter may not import machine'],
    ['node/adapters/amqp/x.ts', "import '../../../raft/index.ts'", 'adapter may not import raft'],
    ['node/adapters/shared/x.ts', "import '../one/adapter.ts'", 'adapter-shared may not import adapter'],
    ['node/adapters/one/definition.ts', "import { a } from './adapter.ts'", 'import it in `load`'],
    ['node/adapters/list.ts', "import { a } from './one/adapter.ts'", 'import it in `load`'],
    ['node/replica/router.ts', "import { WebSocket } from 'ws'", 'ws is not for this file'],
  ])('rejects %s with %s', (file, text, problem) => {
    expect(checkArrows(sourcesOf({ ...clean, [file]: text })).join('\n')).toContain(problem)
  })

  it('rejects an import that bypasses the index file', () => {
    const table = [
      { name: 'raft', folder: 'raft', may: [], index: 'raft/index.ts' },
      { name: 'node', folder: 'node', may: ['raft'] },
    ]
    const sources = sourcesOf({
      'raft/index.ts': '',
      'raft/log.ts': '',
      'node/good.ts': "import '../raft/index.ts'",
      'node/bad.ts': "import '../raft/log.ts'",
      'wire/frame.ts': "import '../raft/index.ts'",
    })
    expect(checkArrows(sources, table)).toEqual([
      'node/bad.ts imports ../raft/log.ts: raft is imported only through raft/index.ts',
      'wire/frame.ts imports ../raft/index.ts: the importing file is in no area of the table',
    ])
  })

  it('finds a folder with too many files', () => {
    const files = (folder: string, length: number) => Array.from({ length }, (_, i) => [`${folder}/${i}.ts`, ''])
    const tree = [...files('wire', FOLDER_FILES_MAX), ...files('wire/model', FOLDER_FILES_MAX + 1)]
    expect(checkFolderSizes(sourcesOf(Object.fromEntries(tree)))).toEqual([`wire/model: ${FOLDER_FILES_MAX + 1} files`])
  })

  it('finds a cycle, even one of types, and reports it once', () => {
    const sources = sourcesOf({
      'wire/a.ts': "import './b.ts'",
      'wire/b.ts': "import type { C } from './c.ts'",
      'wire/c.ts': "export { a } from './b.ts'",
    })
    expect(checkCycles(sources)).toEqual(['an import cycle: wire/b.ts → wire/c.ts → wire/b.ts'])
  })
})

describe('the check of purity', () => {
  it.each([
    ['const now = Date.now()', 'Date'],
    ['const now = new Date()', 'Date'],
    ['export const roll = () => Math.random()', 'Math.random'],
    ['const { random } = Math', 'Math.random'],
    ["const roll = Math['random']", 'Math.random'],
    ['const at = performance.now()', 'performance'],
    ['const debug = process.env.DEBUG', 'process'],
    ['setTimeout(() => {}, 1)', 'setTimeout'],
    ['const later = setImmediate', 'setImmediate'],
    ['queueMicrotask(() => {})', 'queueMicrotask'],
    ['const page = fetch', 'fetch'],
    ['export async function f() {}', 'async'],
    ['const f = async () => 1', 'async'],
    ['await null', 'await'],
    ['for await (const x of []) x', 'await'],
    ['const p = Promise.resolve()', 'Promise'],
    ['let p: Promise<void>', 'Promise'],
    ["const fs = import('node:fs')", 'import()'],
    ['const here = import.meta.url', 'import.meta'],
    ["['a', 'b'].sort((a, b) => a.localeCompare(b))", 'localeCompare'],
    ["const format = new Intl.NumberFormat('en')", 'Intl'],
    ['const all = { Date }', 'Date'],
    ['const world = globalThis', 'globalThis'],
  ])('rejects %s', (text, what) => {
    expect(checkPurity(sourcesOf({ 'node/machine/x.ts': text })).join('\n')).toMatch(
      new RegExp(`has ${RegExp.escape(what)}(\n|$)`),
    )
  })

  it('ignores comments, strings, members and ports, and lets the driver wait', () => {
    const text =
      "/** No Date, no Promise. */\nconst a = 'Date.now()'\nconst b = { process: 1, Date: 2 }\nb.process = b.Date\nconst c = Math.floor(a.random())\nconst d: Date = new Date(5)\nDate.prototype.getTime.call(d)"
    expect(checkPurity(sourcesOf({ 'wire/x.ts': text }))).toEqual([])
    expect(checkPurity(sourcesOf({ 'raft/base/ports.ts': 'export type P = () => Promise<void>' }))).toEqual([])
    expect(checkPurity(sourcesOf({ 'raft/driver.ts': 'export async function f() { await 1 }' }))).toEqual([])
    expect(checkPurity(sourcesOf({ 'node/gateway/x.ts': 'export const now = Date.now' }))).toEqual([])
  })

  it("does not let a port's file do what the port describes", () => {
    expect(checkPurity(sourcesOf({ 'raft/base/ports.ts': 'export const p = Promise.resolve()' }))).toHaveLength(1)
  })
})

describe('the checks of shape', () => {
  it('require a header comment, after a shebang if there is one', () => {
    expect(checkHeaders(sourcesOf({ 'wire/x.ts': '/** What it is. */\n' }))).toEqual([])
    expect(checkHeaders(sourcesOf({ 'node/cli/main.ts': '#!/usr/bin/env node\n/** What it is. */\n' }))).toEqual([])
    expect(checkHeaders(sourcesOf({ 'wire/x.ts': 'export const a = 1\n/** Late. */\n' }))).toHaveLength(1)
  })

  it('reject notes about work for later', () => {
    expect(checkTodoNotes(sourcesOf({ 'wire/x.ts': '// TODO: later\n' }))).toEqual(['wire/x.ts says TODO'])
  })

  it.each(['export default 1', 'export default function f() {}', 'export default class A {}'])('reject %s', (text) => {
    expect(checkDefaultExports(sourcesOf({ 'wire/x.ts': text }))).toHaveLength(1)
  })

  it('reject properties that do not use the fixed seed', () => {
    const text = "import * as fc from 'fast-check'"
    expect(
      checkPropertySeed(sourcesOf({ 'test/support/property.ts': text, 'test/raft/x.test.ts': text })),
    ).toHaveLength(1)
  })

  it('reject a property that is not awaited', () => {
    const sources = sourcesOf({ 'test/a.test.ts': 'fc.assert(p)', 'test/b.test.ts': 'await fc.assert(p)' })
    expect(checkAwaitedProperties(sources)).toEqual(['test/a.test.ts calls fc.assert without await'])
  })

  it('reject the number of a trap that is not on the list', () => {
    const text = '// trap 3, traps 7 and 49, traps 12, 50, trap 0'
    expect(checkTrapNumbers(sourcesOf({ 'wire/x.ts': text }), 49)).toEqual([
      'wire/x.ts cites trap 50',
      'wire/x.ts cites trap 0',
    ])
  })

  it('find files that nothing imports; a test does not keep a product file alive', () => {
    const sources = sourcesOf({
      'client/index.ts': "import './used.ts'",
      'client/used.ts': '',
      'client/orphan.ts': '',
      'test/a.test.ts': "import '../client/orphan.ts'\nimport './support/a.ts'",
      'test/support/a.ts': '',
      'test/support/b.ts': '',
      'bench/main.ts': "import './w1.ts'",
      'bench/w1.ts': '',
    })
    expect(checkDeadFiles(sources, ['client/index.ts'], ['bench/main.ts'])).toEqual([
      'client/orphan.ts is not reachable from an entry point of the package',
      'test/support/b.ts is not reachable from any test or main',
    ])
  })

  it('find functions, classes and constants that no other file imports', () => {
    const sources = sourcesOf({
      'client/index.ts': "export { a } from './a.ts'",
      'client/a.ts':
        'export const a = 1, b = 2\nexport function c() {}\nexport interface D {}\nexport type E = 1\nexport class F {}',
      'raft/index.ts': "export { g } from './g.ts'\nexport type { H } from './g.ts'",
      'raft/g.ts': 'export const g = 1\nexport type H = 1',
      'test/a.test.ts': "import { c } from '../client/a.ts'",
    })
    const names = checkDeadExports(sources, ['client/index.ts']).map((problem) => problem.split(' ')[2])
    expect(names).toEqual(['b', 'F', 'g'])
  })
})

describe('the checks of documents', () => {
  const table = '| Code | Meaning |\n|---|---|\n| `A` | first |\n| `B` | second |\n'

  it('compare a table with the code, cell by cell and both ways', () => {
    expect(checkTable(table, 'Code', { A: ['first'], B: ['second'] })).toEqual([])
    expect(checkTable(table, 'Code', { A: ['first'], B: ['other'] })).toHaveLength(1)
    expect(checkTable(table, 'Code', { A: ['first'] })).toHaveLength(1)
    expect(checkTable(table, 'Code', { A: ['first'], B: ['second'], C: ['third'] })).toHaveLength(1)
    expect(checkTable(table, 'Limit', {})).toHaveLength(1)
  })

  it('compare limits with the code, in their units, in every table and both ways', () => {
    const limitsTable = (...rows: string[]) => `| Limit | Value | Constant |\n|---|---|---|\n${rows.join('\n')}\n\n`
    const page =
      limitsTable('| Size | 1 MiB + 2 KiB | `size` |', '| Other | about 7 | |') +
      limitsTable('| Time | 1,000 days | `time` |')
    const code = { size: 1_050_624, time: 86_400_000_000 }
    expect(checkLimits(page, code)).toEqual([])
    expect(checkLimits(page, { ...code, time: 1_000 })).toHaveLength(1)
    expect(checkLimits(page, { ...code, count: 1 })).toHaveLength(1)
    expect(checkLimits(page, { size: code.size })).toHaveLength(1)
    expect(checkLimits(page + limitsTable('| Size again | 1 MiB | `size` |'), code)).toHaveLength(1)
    expect(checkLimits(page.replace('1,000 days', '1,000 weeks'), code)).toHaveLength(1)
  })

  it('find links to and names of files that do not exist', () => {
    const exists = (file: string) => ['raft/log.ts', 'docs/PROTOCOL.md'].includes(file)
    const text = '[a](PROTOCOL.md#errors) [b](../raft/log.ts) `raft/log.ts` [c](https://example.com) [d](#here)'
    expect(checkPaths(text, 'docs', exists)).toEqual([])
    expect(checkPaths('[a](GONE.md)', 'docs', exists)).toHaveLength(1)
    expect(checkPaths('the file `raft/gone.ts`', '', exists)).toHaveLength(1)
  })

  it('read a bar inside a cell', () => {
    expect(checkTable('| A | B |\n|---|---|\n| `a` | `1 \\| 2` |\n', 'A', { a: ['1 | 2'] })).toEqual([])
  })

  it('find links to headings that do not exist', () => {
    const read = (file: string) => (file === 'OTHER.md' ? "# Here, and `there`'s more" : undefined)
    const text =
      '# What to do?\n[a](#what-to-do) [b](OTHER.md#here-and-theres-more) [c](picture.png#x) [d](https://example.com/#x)'
    expect(checkAnchors(text, read)).toEqual([])
    expect(checkAnchors('[a](#gone) [b](OTHER.md#gone)', read)).toHaveLength(2)
  })

  it('find quoted messages that no source contains', () => {
    const sources = [{ text: "log('the disk is full: ' +\n  'only 5 bytes are left')" }]
    const text = 'It says `the disk is full: …`, and `only … bytes are left`. See `the disk` and `meshmq is not asked`.'
    expect(checkQuotes(text, sources)).toEqual([])
    expect(checkQuotes('It says `the disk is empty`.', sources)).toHaveLength(1)
  })

  it('find logged messages that no document quotes', () => {
    const sources = [{ text: "logger.error('the disk is full', {}); warn(\n  `the peer is slow`); logger.info('ok')" }]
    expect(checkLogMessages('See `… disk is full` and `peer is slow`.', sources)).toEqual([])
    expect(checkLogMessages('See `disk` and `slow`.', sources)).toEqual(['the disk is full', 'the peer is slow'])
  })
})

it.each([
  ['Date.now()', 1],
  ['new Date()', 1],
  ['Temporal.Now.instant()', 1],
  ['performance.timeOrigin', 1],
  ['new Date(Date.parse(text))', 0],
])("an adapter with %s reads the node's wall clock %i times", (code, count) => {
  expect(checkAdapterClocks(sourcesOf({ 'node/adapters/redis/x.ts': `export const x = ${code}` }))).toHaveLength(count)
})
