// @isolated
/**
 * Checks the package's declarations as a user's compiler sees them. declarations.tar.gz holds those of the previous
 * release: the output of `tsc -p tsconfig.build.json --emitDeclarationOnly --removeComments` for that commit.
 */
import { spawnSync } from 'node:child_process'
import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import ts from 'typescript'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type Declaration, readDeclarations } from '../../scripts/api-docs/declarations.ts'
import { readText } from '../tidy/sources.ts'
import { NEWEST_RELEASE } from './releases.ts'
import type {} from './user-queues.ts'
import type {} from './user-streams.ts'

const root = path.resolve(import.meta.dirname, '../..')
const entryPoints = {
  meshmq: 'client/index',
  'meshmq/node': 'node/index',
  'meshmq/testing': 'node/testing/index',
  'meshmq/opentelemetry': 'client/opentelemetry',
}
const modules = Object.keys(entryPoints)
const programs = ['user-queues.ts', 'user-streams.ts'].flatMap((file) =>
  ['previous', 'present'].map((against) => ({ file, against })),
)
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
  mkdirSync(path.join(folder, 'previous'))
  const archive = path.join(import.meta.dirname, NEWEST_RELEASE.release, 'declarations.tar.gz')
  expect(spawnSync('tar', ['-xzf', archive, '-C', path.join(folder, 'previous')]).status).toBe(0)
  const build = path.join(root, 'tsconfig.build.json')
  expect(tsc('-p', build, '--emitDeclarationOnly', '--noCheck', '--outDir', 'present')).toBe('')
  documented = declarationsIn(root, '.ts')
})

afterAll(() => rmSync(folder, { recursive: true, force: true }))

describe('a program of the previous release', () => {
  it.each(programs)('$file compiles against the $against declarations', ({ file, against }) => {
    copyFileSync(path.join(import.meta.dirname, file), path.join(folder, 'program.ts'))
    expect(compile('program.ts', against)).toBe('')
  })

  it('finds every name that it could import, unless the changelog lists it', () => {
    const unreleased = readText('CHANGELOG.md').split(/^## /m)[1]!
    const isKept = ({ name, isExported }: Declaration) => isExported && !unreleased.includes(`\`${name}\``)
    const imports = declarationsIn(path.join(folder, 'previous'), '.d.ts').map((declarations, i) => {
      const names = declarations.filter(isKept).map(({ name }) => `${name} as ${name}${i}`)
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
