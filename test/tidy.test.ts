// @needs sources
// @isolated
import { existsSync } from 'node:fs'
import path from 'node:path'
import { describe, expect, it } from 'vitest'
import { Section } from '../node/machine/checkpoint/format/section.ts'
import { sections } from '../node/machine/checkpoint/sections.ts'
import { CompactFormat } from '../node/machine/entry/entry.ts'
import { EnvelopeKind } from '../node/peers/envelope.ts'
import { errorKinds } from '../wire/errors.ts'
import { FrameKind } from '../wire/frame.ts'
import { limits } from '../wire/limits.ts'
import { Extension } from '../wire/values/value-types.ts'
import { areas, checkArrows, checkFolderSizes } from './tidy/arrows.ts'
import {
  checkAnchors,
  checkLimits,
  checkLogMessages,
  checkPaths,
  checkQuotes,
  checkTable,
  linkTargets,
  tableRows,
} from './tidy/documents.ts'
import { checkAdapterClocks, checkPurity } from './tidy/purity.ts'
import {
  checkAwaitedProperties,
  checkDeadExports,
  checkDeadFiles,
  checkDefaultExports,
  checkHeaders,
  checkPropertySeed,
  checkTodoNotes,
  checkTrapNumbers,
} from './tidy/shape.ts'
import { isProduct, markdownIn, readSources, readText } from './tidy/sources.ts'

const TRAPS = 54
const sources = readSources()
const manifest = JSON.parse(readText('package.json')) as {
  exports: Record<string, string | Record<string, string | Record<string, string>>>
  scripts: Record<string, string>
}
const entryPoints = packageEntryPoints()
/**
 * Files that nothing imports, but that are started by name: by the scripts of package.json, by .ci/run, by a person
 * (the examples), by the release script, by the packaging check, by the tests with processes, by the worker
 * pools of the simulators and of jepsen-lite, or by the benchmarks.
 */
const startedElsewhere =
  /^(bench\/(embedding\/service|guard\/worker|listeners\/socket-io|node-memory\/node)\.ts$|examples\/|test\/cli\/command-runner\.js$|test\/machine\/quotas\/customers\/planted\.ts$|test\/packaging\/|test\/proof\/movable-clock\.js$|test\/releases\/(write(-features)?\.js|record-machine\.ts)$|test\/jepsen\/workers\/fake-workloads\.ts$)/
/** Files of the package that the product starts as processes, or loads into them or into browsers, by name. */
const startedByProduct = [
  'dashboard/main.tsx',
  'jepsen-lite/workers/worker.ts',
  'jepsen-lite/hosts/host.ts',
  'jepsen-lite/files/shim.ts',
]
const declarations = [...sources.keys()].filter((file) => file.endsWith('.d.ts'))
const mains = [...sources.keys()].filter((file) => isStarted(file) || startedElsewhere.test(file))
const documents = [
  'README.md',
  'CHANGELOG.md',
  'CONTRIBUTING.md',
  'SECURITY.md',
  'bench/README.md',
  'bench/METHOD.md',
  'bench/WORKLOADS.md',
  'jepsen-lite/README.md',
  'examples/README.md',
  ...markdownIn('docs'),
]

/** The sources behind `exports` and `bin`. For the bundles, their declarations name the source. */
function packageEntryPoints(): string[] {
  const targets = ['dist/node/cli/main.js']
  const collect = (value: string | Record<string, unknown>): void => {
    if (typeof value === 'string') targets.push(value)
    else for (const each of Object.values(value)) collect(each as string | Record<string, unknown>)
  }
  for (const value of Object.values(manifest.exports)) collect(value)
  const built = targets.map(
    (target) => /^(?:\.\/)?dist\/(?!lib\/|browser\/)(?:types\/)?(.*?)(?:\.d\.ts|\.js)$/.exec(target)?.[1],
  )
  return [...new Set(built.filter((file) => file !== undefined))].map((file) => `${file}.ts`)
}

function isStarted(file: string): boolean {
  const starters = ['.ci/run', 'scripts/check-stages.js', 'vitest.config.ts']
  const text = [...Object.values(manifest.scripts), ...starters.map((starter) => readText(starter))].join('\n')
  return text.includes(file)
}

describe('the imports', () => {
  it('follow the table: each folder imports only what the table allows, through index files, and without cycles', () => {
    expect(checkArrows(sources)).toEqual([])
  })

  it('have an acyclic table whose folders exist', () => {
    const below: string[] = []
    for (const { name, folder, may, layers = [], packages = {}, index = folder } of areas) {
      for (const other of may) expect(below, `${name} imports ${other}`).toContain(other)
      below.push(name)
      for (const place of [
        index,
        ...layers.flatMap((layer) => layer.split('+')).map((layer) => `${folder}/${layer}`),
        ...Object.values(packages).flat(),
      ]) {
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

describe('the adapters', () => {
  it('take the time from the cluster', () => {
    expect(checkAdapterClocks(sources)).toEqual([])
  })
})

describe('the pure folders', () => {
  it('use no clock, randomness, socket, disk, process or promise', () => {
    expect(checkPurity(sources)).toEqual([])
  })
})

describe('every source file', () => {
  it('begins with a comment that says what it does', () => {
    expect(checkHeaders(sources)).toEqual([])
  })

  it('has no to-do notes', () => {
    expect(checkTodoNotes(sources)).toEqual([])
  })

  it('exports by name', () => {
    expect(checkDefaultExports(sources)).toEqual([])
  })

  it('runs its property tests with the fixed seed', () => {
    expect(checkPropertySeed(sources)).toEqual([])
    expect(checkAwaitedProperties(sources)).toEqual([])
  })

  it('is used: product files by an entry point of the package, all others by a test or a main program', () => {
    expect(entryPoints).toContain('client/browser.ts')
    expect(entryPoints).toContain('node/cli/main.ts')
    expect(
      checkDeadFiles(
        sources,
        [...entryPoints, ...startedByProduct, ...declarations, ...mains.filter(isProduct)],
        mains,
      ),
    ).toEqual([])
  })

  it('exports only what another file imports', () => {
    expect(checkDeadExports(sources, entryPoints)).toEqual([])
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
      'log frames': versionIn('wire/frames/publish-header.ts', 'EXTENDED_FRAME_VERSION'),
      'log entries': versionIn('node/machine/entry/entry.ts', 'ENTRY_VERSION'),
      'cut entries': String(CompactFormat.numbered),
      'membership entries': versionIn('raft/base/membership.ts', 'FORMAT_VERSION'),
      machine: versionIn('wire/machine-version.ts', 'MACHINE_VERSION'),
      checkpoints: versionIn('node/machine/checkpoint/format/chunk.ts', 'CHECKPOINT_VERSION'),
      peers: versionIn('node/peers/envelope.ts', 'PEER_VERSION'),
      segments: versionIn('node/storage/log/segment.ts', 'VERSION'),
      backups: versionIn('node/backup/format.ts', 'BACKUP_FORMAT'),
      objects: versionIn('node/bucket/object-format.ts', 'OBJECT_FORMAT'),
    }
    // The last row of each format is its newest version.
    const newest = Object.fromEntries(tableRows(protocol, 'Format')!.map(([format, version]) => [format, version]))
    expect(newest).toEqual(versions)
    const { checkpoints, machine } = versions
    const documented = `checkpoint version (${checkpoints}), machine version (3 to ${machine}),`
    expect(readText('docs/internals/STORAGE.md')).toContain(documented)
  })

  it('list the sections of a checkpoint in their order, and the columns of each table', () => {
    const documented = tableRows(readText('docs/internals/STORAGE.md'), 'Section')!
    const withoutNotes = (cell = '') => cell.replaceAll(/ \([^)]*\)/g, '')
    expect(documented.map(([section]) => withoutNotes(section))).toEqual(
      Object.entries(Section).map(([name, section]) => `${section} ${name}`),
    )
    for (const [i, section] of Object.values(Section).entries()) {
      const columns = sections.get(section)?.columns
      if (columns === undefined) continue
      // The list of columns ends at the first period. A column's note names its first machine version, if it has one.
      const listed = documented[i]![2]!.split('. ')[0]!.matchAll(/(\w+)(?: \((?:since (\d+))?[^)]*\))?/g)
      expect(
        Array.from(listed, ([, name, since]) => [name, since && Number(since)]),
        `section ${section}`,
      ).toEqual(Object.entries(columns).map(([name, { since }]) => [name, since?.machineVersion]))
    }
  })

  it('list every limit with its value', () => {
    // The limits that apply only until an upgrade is finalized are on the page of that upgrade.
    const pages = ['docs/reference/limits.md', 'docs/PROTOCOL.md', ...markdownIn('docs/upgrade')]
    expect(checkLimits(pages.map((page) => readText(page)).join('\n'), limits)).toEqual([])
  })

  it('list every folder of the product', () => {
    const folderOf = (file: string) => (/^node\/[\w-]+\//.exec(file) ?? /^[\w-]+\//.exec(file))![0]
    const rows = tableRows(readText('docs/internals/ARCHITECTURE.md'), 'Folder') ?? []
    const listed = rows.map(([folder]) => folder!.split(' ')[0])
    expect(listed.toSorted()).toEqual([...new Set([...sources.keys()].filter(isProduct).map(folderOf))].sort())
  })

  it('list every kind of frame and of peer envelope with its number', () => {
    const frames = Object.entries(FrameKind).map(([name, value]) => [name, [String(value)]] as const)
    expect(checkTable(protocol, 'Frame', Object.fromEntries(frames))).toEqual([])
    const envelopes = Object.entries(EnvelopeKind).map(([name, value]) => [name, [String(value)]] as const)
    expect(checkTable(protocol, 'Envelope', Object.fromEntries(envelopes))).toEqual([])
  })

  it('list the traps by number, each with its mitigation', () => {
    const rows = tableRows(readText('docs/internals/TRAPS.md'), 'No.') ?? []
    expect(rows.map(([number]) => number)).toEqual(Array.from({ length: TRAPS }, (_, i) => String(i + 1)))
    for (const row of rows)
      expect(
        row.every((cell) => cell !== ''),
        row.join(' | '),
      ).toBe(true)
  })

  const quotingReferences = [
    'authentication',
    'backups',
    'bucket',
    'capacity',
    'cluster',
    'errors',
    'flows',
    'groups',
    'http',
    'kafka-compaction',
    'links',
    'logs',
    'node-configuration',
    'node-messages',
    'permissions',
    'quotas',
  ]
  const quoting = [
    // The page on deployment quotes the commands of other programs.
    ...markdownIn('docs/operations').filter((page) => !page.endsWith('/deployment.md')),
    ...quotingReferences.map((page) => `docs/reference/${page}.md`),
    'docs/internals/STORAGE.md',
  ]
  it.each(quoting)('%s quotes messages as nodes write them', (file) => {
    const product = [...sources.values()].filter(({ path }) => isProduct(path))
    expect(checkQuotes(readText(file), product)).toEqual([])
  })

  it('explain each logged warning in the error reference, or on a page that it links to', () => {
    const index = ['errors', 'node-messages'].map((page) => readText(`docs/reference/${page}.md`)).join('\n')
    const linked = new Set(linkTargets(index).map((page) => `docs/reference/${page}`))
    const logging = [...sources.values()].filter(({ path }) => /^(client|node(?!\/cli))\//.test(path))
    const unexplained = checkLogMessages([index, ...[...linked].map(readText)].join('\n'), logging)
    const statesItsRemedy = /\$\{advice\}|ends that|pass \{ own|set maxAttempts|needs redisSentinel/
    expect(unexplained.filter((message) => message !== 'audit' && !statesItsRemedy.test(message))).toEqual([])
  })

  // The other sections quote commands of Redis.
  it('the table of errors in docs/reference/redis.md quotes messages as nodes write them', () => {
    const [errors] = /^## Errors$.*?^## /ms.exec(readText('docs/reference/redis.md'))!
    const product = [...sources.values()].filter(({ path }) => isProduct(path))
    expect(checkQuotes(errors, product)).toEqual([])
  })

  it.each(documents)('%s names only files that exist', (file) => {
    const folder = path.posix.dirname(file)
    const exists = (target: string) => existsSync(path.join(import.meta.dirname, '..', target))
    expect(checkPaths(readText(file), folder === '.' ? '' : folder, exists)).toEqual([])
  })

  it.each(documents)('%s closes each code block', (file) => {
    expect((readText(file).match(/^ *```/gm) ?? []).length % 2).toBe(0)
  })

  it.each(documents)('%s links only to headings that exist', (file) => {
    const read = (target: string) => {
      return target.endsWith('.md') ? readText(path.posix.join(path.posix.dirname(file), target)) : undefined
    }
    expect(checkAnchors(readText(file), read)).toEqual([])
  })
})
