/**
 * Turns the compiler's declarations into those of the package.
 *
 * They are marked as CommonJS, since TypeScript with `module: node16` lets no CommonJS file import an ES module. The
 * declarations of the ES modules re-export them, so each type exists once.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { libraries } from './bundle-node.js'
import { reachableFiles } from './reachable-files.js'

/** Copies the declarations that the entry points need from the folder `from` into the build in the folder `dist`. */
export function buildTypes(from, dist) {
  const sources = Object.values(libraries)
  const declarationOf = (source) => source.replace(/\.[jt]s$/, '.d.ts')
  for (const file of reachableFiles(from, sources.map(declarationOf), declarationOf)) {
    const text = readFileSync(path.join(from, file), 'utf8')
    checkImports(file, text)
    const target = path.join(dist, 'types', file)
    mkdirSync(path.dirname(target), { recursive: true })
    writeFileSync(target, file.startsWith('client/') ? structural(text) : text)
  }
  writeFileSync(path.join(dist, 'types/package.json'), '{ "type": "commonjs" }\n')
  // These keep the paths of their sources, by which the compiler resolves `meshmq` within the checkout.
  for (const source of sources) {
    const target = path.posix.relative(`/${path.posix.dirname(source)}`, `/types/${source.replace(/ts$/, 'js')}`)
    writeFileSync(path.join(dist, declarationOf(source)), `export * from '${target}'\n`)
  }
}

/** Users have no types of the bundled packages, and the declarations of the state machine lead to those. */
function checkImports(file, text) {
  const packages = Array.from(text.matchAll(/^(?:im|ex)port .* from '([^.].*)'/gm), ([, name]) => name)
  const unwanted = file.startsWith('node/machine/') ? file : packages.find((name) => name !== '@opentelemetry/api')
  if (unwanted !== undefined) throw new Error(`the public types reach ${unwanted}: move them to a file of their own`)
}

/**
 * TypeScript compares classes with private fields by their declaration, so it would reject a `Client` of `meshmq` where
 * one of `meshmq-client` is expected. Without the marker of those fields, it compares the public members.
 */
function structural(declarations) {
  return declarations.replace(/^\s*#private;\r?\n/gm, '')
}
