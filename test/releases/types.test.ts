/**
 * Checks the package's declarations as a user's compiler sees them. NAME/declarations.tar.gz holds those of a
 * release: the output of `tsc -p tsconfig.build.json --emitDeclarationOnly --removeComments` for that commit.
 */
import { spawnSync } from 'node:child_process'
import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import ts from 'typescript'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type Declaration, readDeclarations } from '../../scripts/api-docs/declarations.ts'
import { readText } from '../tidy/sources.ts'
import type {} from './a87c527/program.ts'
import type {} from './b61466cc/program.ts'
import { newestOrAll, releasesFrom } from './releases.ts'

const root = path.resolve(import.meta.dirname, '../..')
const entryPoints = {
  meshmq: 'client/index',
  'meshmq/node': 'node/index',
  'meshmq/testing': 'node/testing/index',
  'meshmq/opentelemetry': 'client/opentelemetry',
}
const modules = Object.keys(entryPoints)
const releases = newestOrAll(releasesFrom('0.2.0')).map(({ release }) => release)
/** Each program must compile against the release that it was written for, and against all later ones. */
const programs = (['0.2.0', '0.4.0'] as const).flatMap((version) => {
  const since = releasesFrom(version).map(({ release }) => release)
  const againstAll = [...releases.filter((release) => since.includes(release)), 'present']
  return againstAll.map((against) => ({ version, release: since[0]!, against }))
})
/** The names that a release has removed, with a step in its upgrade notes. */
const REMOVED = ['Clock', 'Socket', 'SocketHandlers', 'OpenSocket']
let folder: string
/** The declarations that the API reference lists, for each entry point. */
let documented: Declaration[][]

function tsc(...args: string[]): string {
  const program = path.join(root, 'node_modules/typescript-native/bin/tsc')
  const { stdout, stderr } = spawnSync(process.execPath, [program, ...args], { cwd: folder, encoding: 'utf8' })
  return stdout + stderr
}

/** Compiles a file against the declarations in this subfolder. Returns the errors. */
function compile(file: string, against: string, exactOptionalPropertyTypes = true): string {
  const paths = Object.fromEntries(Object.entries(entryPoints).map(([name, to]) => [name, [`./${against}/${to}.d.ts`]]))
  const language = { target: 'es2023', lib: ['es2023', 'esnext.disposable'], module: 'nodenext', types: ['node'] }
  const checks = { strict: true, exactOptionalPropertyTypes, skipLibCheck: true, noEmit: true }
  const config = { compilerOptions: { ...language, ...checks, paths }, files: [file] }
  writeFileSync(path.join(folder, 'tsconfig.json'), JSON.stringify(config))
  return tsc('-p', '.')
}

function compileText(source: string): string {
  writeFileSync(path.join(folder, 'generated.ts'), source)
  return compile('generated.ts', 'present')
}

function declarationsIn(subfolder: string, extension: string): Declaration[][] {
  const files = Object.values(entryPoints).map((file) => path.join(subfolder, file + extension))
  return readDeclarations(files, { module: ts.ModuleKind.NodeNext, strict: true, types: [] })
}

beforeAll(() => {
  // Inside the repository, where the compiler finds the types of dependencies.
  mkdirSync(path.join(root, 'data'), { recursive: true })
  folder = mkdtempSync(path.join(root, 'data/types-'))
  for (const release of releases) {
    mkdirSync(path.join(folder, release))
    const archive = path.join(import.meta.dirname, release, 'declarations.tar.gz')
    expect(spawnSync('tar', ['-xzf', archive, '-C', path.join(folder, release)]).status).toBe(0)
  }
  const build = path.join(root, 'tsconfig.build.json')
  expect(tsc('-p', build, '--emitDeclarationOnly', '--noCheck', '--outDir', 'present')).toBe('')
  documented = declarationsIn(root, '.ts')
})

afterAll(() => rmSync(folder, { recursive: true, force: true }))

describe('a program of an earlier release', () => {
  it.each(programs)('of $version compiles against the $against declarations', ({ release, against }) => {
    copyFileSync(path.join(import.meta.dirname, release, 'program.ts'), path.join(folder, 'program.ts'))
    expect(compile('program.ts', against)).toBe('')
  })

  it.each(releases)('finds every name that it could import from %s', (release) => {
    const imports = declarationsIn(path.join(folder, release), '.d.ts').map((declarations, i) => {
      const names = declarations
        .filter(({ name, isExported }) => isExported && !REMOVED.includes(name))
        .map(({ name }) => `${name} as ${name}${i}`)
      return `import { ${names.join(', ')} } from '${modules[i]}'`
    })
    expect(imports[0]).toContain('PublishOptions')
    expect(compileText(imports.join('\n'))).toBe('')
  })
})

describe('the package', () => {
  it('exports every type that the API reference names', () => {
    const hidden = documented.flat().filter(({ isExported }) => !isExported)
    expect(hidden.map(({ name }) => name)).toEqual([])
  })

  it('exports every type that the guide and the reference link to', () => {
    const pages = ['guide', 'reference'].flatMap((folder) =>
      readdirSync(path.join(import.meta.dirname, '../../docs', folder)).map((page) => `${folder}/${page}`),
    )
    const links = pages.flatMap((page) => [...readText(`docs/${page}`).matchAll(/\[`([A-Z]\w+)`\]\(\.\.\/api\//g)])
    const exported = documented.flat().flatMap(({ name, isExported }) => (isExported ? [name] : []))
    expect(links.length).toBeGreaterThan(10)
    expect(links.map(([, name]) => name!).filter((name) => !exported.includes(name))).toEqual([])
  })

  it('accepts undefined for every option under exactOptionalPropertyTypes', () => {
    const checks = documented.flatMap((declarations, i) =>
      declarations
        .filter(({ name }) => /(Options|Changes|BatchMessage)$/.test(name))
        .map(({ name }) => `export const ${name}: never = strict<import('${modules[i]}').${name}>()`),
    )
    expect(checks.length).toBeGreaterThan(25)
    // `Strict` is the names of the optional fields that refuse undefined, at any depth. An error lists them.
    const strict = `
      type Opaque = Function | Error | AbortSignal | Date | Uint8Array | readonly unknown[] | import('meshmq').Logger
        | import('meshmq').Telemetry
      type Strict<T> = 0 extends 1 & T ? never : T extends Opaque ? never : T extends object ? {
        [K in keyof T]-?: string extends K ? never
          : ({} extends Pick<T, K> ? (Record<K, undefined> extends Pick<T, K> ? never : K) : never) | Strict<T[K]>
      }[keyof T] : never
      declare function strict<T>(): Strict<T>
      // @ts-expect-error: the check finds a field that refuses undefined
      export const planted: never = strict<{ outer?: { inner?: number } | undefined }>()`
    expect(compileText([strict, ...checks].join('\n'))).toBe('')
  })
})
