import { existsSync, readdirSync } from 'node:fs'
import path from 'node:path'
import { describe, expect, it } from 'vitest'
import { parseNodeOptions } from '../node/config/config.ts'
import { storedBoots, storedConsumers, storedQueues, storedSessions } from '../node/machine/checkpoint/columns.ts'
import { CutFormat } from '../node/machine/entry/entry.ts'
import { ParcelKind } from '../node/peers/envelope.ts'
import { errorKinds } from '../wire/errors.ts'
import { FrameKind } from '../wire/frame.ts'
import { limits } from '../wire/limits.ts'
import { queueSettings } from '../wire/model/queue-settings.ts'
import { Extension } from '../wire/values/value-types.ts'
import { areas, checkArrows, checkFolderSizes } from './tidy/arrows.ts'
import { checkAnchors, checkPaths, checkQuotes, checkTable, tableRows } from './tidy/documents.ts'
import { optionLists } from './tidy/options.ts'
import { checkPurity } from './tidy/purity.ts'
import {
  checkDeadExports,
  checkDeadFiles,
  checkDefaultExports,
  checkDice,
  checkHeaders,
  checkPromises,
  checkTrapNumbers,
} from './tidy/shape.ts'
import { isProduct, readSources, readText } from './tidy/sources.ts'

const TRAPS = 54
const sources = readSources()
const manifest = JSON.parse(readText('package.json')) as {
  exports: Record<string, string | Record<string, string | Record<string, string>>>
  scripts: Record<string, string>
}
const doors = packageDoors()
/**
 * Files that nothing imports, but that are started by name: by the scripts of package.json, by .ci/run, by a person
 * (the examples, the writers of a release's data), by the packaging check, by the tests with processes, by the worker
 * pools of the simulators and of jepsen-lite, or by the guard of bench/.
 */
const startedElsewhere =
  /^(bench\/guard\/worker\.ts$|examples\/|test\/packaging\/|test\/proof\/movable-clock\.js$|test\/releases\/(write(-features)?\.js|record-machine\.ts)$|test\/(sim|system)\/worker\.ts$|test\/jepsen\/workers\/fake-workloads\.ts$)/
/** Files of the package that the product starts as processes, or loads into them or into browsers, by name. */
const startedByProduct = ['dashboard/main.tsx', 'jepsen-lite/workers/worker.ts', 'jepsen-lite/files/shim.ts']
const mains = [...sources.keys()].filter((file) => isStarted(file) || startedElsewhere.test(file))
const documents = [
  'README.md',
  'CHANGELOG.md',
  'CONTRIBUTING.md',
  'bench/README.md',
  'jepsen-lite/README.md',
  ...markdownIn('docs'),
]

/** The sources behind `exports` and `bin`. The program of `bin` is a bundle (scripts/bundle-command.js). */
function packageDoors(): string[] {
  const targets = ['dist/node/cli/main.js']
  const collect = (value: string | Record<string, unknown>): void => {
    if (typeof value === 'string') targets.push(value)
    else for (const each of Object.values(value)) collect(each as string | Record<string, unknown>)
  }
  for (const value of Object.values(manifest.exports)) collect(value)
  const built = targets.map((target) => /^(?:\.\/)?dist\/(.*?)(?:\.d\.ts|\.js)$/.exec(target)?.[1])
  return [...new Set(built.filter((file) => file !== undefined))].map((file) => `${file}.ts`)
}

function isStarted(file: string): boolean {
  const starters = ['.ci/run', 'scripts/check-stages.js', 'vitest.config.ts']
  const text = [...Object.values(manifest.scripts), ...starters.map((starter) => readText(starter))].join('\n')
  return text.includes(file)
}

function markdownIn(folder: string): string[] {
  return readdirSync(path.join(import.meta.dirname, '..', folder), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.md'))
    .map((file) => path.posix.join(folder, file.split(path.sep).join('/')))
}

describe('the imports', () => {
  it('follow the table: each folder imports only what the table allows, through index files, and without cycles', () => {
    expect(checkArrows(sources)).toEqual([])
  })

  it('have a table that goes one way, and whose folders exist', () => {
    const below: string[] = []
    for (const { name, folder, may, layers = [], packages = {}, index = folder } of areas) {
      for (const other of may) expect(below, `${name} imports ${other}`).toContain(other)
      below.push(name)
      for (const place of [index, ...layers.map((layer) => `${folder}/${layer}`), ...Object.values(packages).flat()]) {
        expect(existsSync(path.join(import.meta.dirname, '..', place)), place).toBe(true)
      }
    }
  })
})

describe('every folder of the product', () => {
  it('has about twenty files at most', () => {
    expect(checkFolderSizes(sources)).toEqual([])
  })
})

describe('the pure folders', () => {
  it('hold no clock, dice, socket, disk, process or promise', () => {
    expect(checkPurity(sources)).toEqual([])
  })
})

describe('every source file', () => {
  it('begins with a comment that says what it does', () => {
    expect(checkHeaders(sources)).toEqual([])
  })

  it('has no notes about work for later', () => {
    expect(checkPromises(sources)).toEqual([])
  })

  it('exports by name', () => {
    expect(checkDefaultExports(sources)).toEqual([])
  })

  it('runs its properties with the fixed seed', () => {
    expect(checkDice(sources)).toEqual([])
  })

  it('is used: product files by a door of the package, all others by a test or a main program', () => {
    expect(doors).toContain('client/browser.ts')
    expect(doors).toContain('node/cli/main.ts')
    expect(checkDeadFiles(sources, [...doors, ...startedByProduct, ...mains.filter(isProduct)], mains)).toEqual([])
  })

  it('exports only what another file imports', () => {
    expect(checkDeadExports(sources, doors)).toEqual([])
  })

  it('cites only traps that docs/internals/TRAPS.md lists', () => {
    expect(checkTrapNumbers(sources, TRAPS)).toEqual([])
  })
})

describe('the documents', () => {
  const protocol = readText('docs/PROTOCOL.md')

  it('list every error code with its meaning, whether to retry and its outcome', () => {
    const expected = Object.entries(errorKinds).map(([code, { meaning, retryable, outcome }]) => {
      return [code, [meaning.replaceAll('`', ''), retryable ? 'yes' : 'no', outcome]] as const
    })
    expect(checkTable(protocol, 'Code', Object.fromEntries(expected))).toEqual([])
  })

  it('list every extension type of a body with its number', () => {
    const expected = Object.entries(Extension).map(([name, type]) => [name, [String(type)]] as const)
    expect(checkTable(protocol, 'Extension', Object.fromEntries(expected))).toEqual([])
  })

  it('name the formats by the versions that the code writes', () => {
    const versionIn = (file: string, name: string) => {
      const version = new RegExp(`const ${name} = (\\d+)`).exec(readText(file))?.[1]
      if (version === undefined) throw new Error(`${file} has no ${name}`)
      return version
    }
    const versions = {
      'client protocol': versionIn('wire/frame.ts', 'PROTOCOL_VERSION'),
      'log frames': versionIn('wire/frame.ts', 'LOG_FRAME_VERSION'),
      'log entries': versionIn('node/machine/entry/entry.ts', 'ENTRY_VERSION'),
      'cut entries': String(CutFormat.numbered),
      'membership entries': versionIn('raft/base/membership.ts', 'FORMAT_VERSION'),
      machine: versionIn('wire/machine-version.ts', 'MACHINE_VERSION'),
      checkpoints: versionIn('node/machine/checkpoint/format.ts', 'CHECKPOINT_VERSION'),
      peers: versionIn('node/peers/envelope.ts', 'PEER_VERSION'),
      segments: versionIn('node/storage/log/segment.ts', 'VERSION'),
      backups: versionIn('node/backup/format.ts', 'BACKUP_FORMAT'),
    }
    // The newest version of a format stands last.
    const newest = Object.fromEntries(tableRows(protocol, 'Format')!.map(([format, version]) => [format, version]))
    expect(newest).toEqual(versions)
    const { checkpoints, machine } = versions
    const told = `checkpoint version (${checkpoints}), machine version (3 to ${machine}),`
    expect(readText('docs/internals/STORAGE.md')).toContain(told)
  })

  it('list the columns of what a checkpoint stores', () => {
    const told = Object.fromEntries(
      tableRows(readText('docs/internals/STORAGE.md'), 'Section')!.map(([name, , row]) => [name, row]),
    )
    const columnsOf = (section: string) => told[section]?.replaceAll(/ \([^)]*\)/g, '').split(', ')
    expect(columnsOf('2 boots')).toEqual(storedBoots.names)
    expect(columnsOf('4 sessions')).toEqual(storedSessions.names)
    expect(columnsOf('8 queues')).toEqual(storedQueues.names)
    expect(columnsOf('10 consumers')).toEqual(storedConsumers.names)
  })

  it('list every limit with its value', () => {
    const expected = Object.entries(limits).map(([name, value]) => [name, [value.toLocaleString('en')]] as const)
    expect(checkTable(protocol, 'Limit', Object.fromEntries(expected))).toEqual([])
  })

  it('list every option of every call of the SDK with its type', () => {
    const guide = readText('docs/GUIDE.md')
    const lists = optionLists(sources, 'client/public-api.ts')
    expect([...lists.keys()]).toContain('ConnectOptions')
    for (const [name, options] of lists) {
      const expected = Object.entries(options).map(([option, type]) => [option, [type]] as const)
      expect(checkTable(guide, name, Object.fromEntries(expected)), name).toEqual([])
    }
    const settings = tableRows(guide, 'QueueOptions')!.map(([name, , , canChange]) => [name, canChange === 'no'])
    expect(settings).toEqual(Object.entries(queueSettings).map(([name, { isFixed }]) => [name, isFixed]))
  })

  it('list every folder of the product', () => {
    const folderOf = (file: string) => (/^node\/\w+\//.exec(file) ?? /^[\w-]+\//.exec(file))![0]
    const rows = tableRows(readText('docs/ARCHITECTURE.md'), 'Folder') ?? []
    const listed = rows.map(([folder]) => folder!.split(' ')[0])
    expect(listed.toSorted()).toEqual([...new Set([...sources.keys()].filter(isProduct).map(folderOf))].sort())
  })

  it('list every option of a node, and the defaults that are numbers', () => {
    const { NodeOptions } = Object.fromEntries(optionLists(sources, 'node/index.ts'))
    const only = { id: 'a', listen: '127.0.0.1:1', dataDir: 'a', cluster: { a: 'ws://127.0.0.1:1' } }
    const defaults = new Map<string, unknown>(Object.entries(parseNodeOptions(only)))
    const shown = (name: string, value: number) =>
      name.includes('Bytes') ? `${value / 1024 ** 2} MiB` : value.toLocaleString('en')
    const expected = Object.keys(NodeOptions!).map((name) => {
      const value = defaults.get(name)
      // This one rises with each release.
      const isTold = typeof value === 'number' && name !== 'machineVersionMax'
      return [name, isTold ? [shown(name, value)] : []] as const
    })
    expect(checkTable(readText('docs/OPERATIONS.md'), 'NodeOptions', Object.fromEntries(expected))).toEqual([])
  })

  it('list every kind of frame and of parcel with its number', () => {
    const frames = Object.entries(FrameKind).map(([name, value]) => [name, [String(value)]] as const)
    expect(checkTable(protocol, 'Frame', Object.fromEntries(frames))).toEqual([])
    const parcels = Object.entries(ParcelKind).map(([name, value]) => [name, [String(value)]] as const)
    expect(checkTable(protocol, 'Parcel', Object.fromEntries(parcels))).toEqual([])
  })

  it('list the traps by number, each with what is done about it', () => {
    const rows = tableRows(readText('docs/internals/TRAPS.md'), 'No.') ?? []
    expect(rows.map(([number]) => number)).toEqual(Array.from({ length: TRAPS }, (_, i) => String(i + 1)))
    for (const row of rows)
      expect(
        row.every((cell) => cell !== ''),
        row.join(' | '),
      ).toBe(true)
  })

  it.each(['docs/OPERATIONS.md', 'docs/internals/STORAGE.md'])('%s quotes messages as nodes write them', (file) => {
    const product = [...sources.values()].filter(({ path }) => isProduct(path))
    expect(checkQuotes(readText(file), product)).toEqual([])
  })

  it.each(documents)('%s names only files that exist', (file) => {
    const folder = path.posix.dirname(file)
    const exists = (target: string) => existsSync(path.join(import.meta.dirname, '..', target))
    expect(checkPaths(readText(file), folder === '.' ? '' : folder, exists)).toEqual([])
  })

  it.each(documents)('%s links only to headings that exist', (file) => {
    const read = (target: string) => {
      return target.endsWith('.md') ? readText(path.posix.join(path.posix.dirname(file), target)) : undefined
    }
    expect(checkAnchors(readText(file), read)).toEqual([])
  })
})
