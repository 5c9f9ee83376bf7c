/**
 * The source tree for the tidy checks: paths, texts and syntax trees, read once. The checks accept any such tree, so
 * their own tests can use small ones that break a rule.
 */
import { readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import ts from 'typescript'

export interface Source {
  /** From the root of the repository, with `/`. */
  readonly path: string
  readonly text: string
  readonly tree: ts.SourceFile
}

export type Sources = ReadonlyMap<string, Source>

/** An import of another file or package: `import`, `export … from` or `import()`. */
export interface Import {
  readonly specifier: string
  /** The file's path for a relative specifier, whether it exists or not; undefined for a package. */
  readonly file: string | undefined
  /** `node` for any Node built-in, otherwise the package's name; undefined for a file. */
  readonly package: string | undefined
  /** The imported names; `*` for all of them. */
  readonly names: readonly string[]
}

const repository = path.resolve(import.meta.dirname, '../..')
export const productFolders = ['raft', 'wire', 'client', 'node', 'jepsen-lite', 'dashboard']
const folders = [...productFolders, 'test', 'bench', 'examples', 'scripts']

export function readSources(): Sources {
  const sources = new Map<string, Source>()
  for (const folder of folders) {
    for (const entry of readdirSync(path.join(repository, folder), { recursive: true, encoding: 'utf8' })) {
      if (!/\.(tsx?|js)$/.test(entry)) continue
      const file = path.posix.join(folder, entry.split(path.sep).join('/'))
      // The NestJS example is a project of its own, with CommonJS's rules for imports.
      if (!isIn(file, 'examples/nestjs')) sources.set(file, parse(file, readText(file)))
    }
  }
  return sources
}

/** Makes a source tree for a test from paths and texts. */
export function sourcesOf(texts: Readonly<Record<string, string>>): Sources {
  return new Map(Object.entries(texts).map(([file, text]) => [file, parse(file, text)]))
}

/** Reads a file of the repository that is not a source. */
export function readText(file: string): string {
  return readFileSync(path.join(repository, file), 'utf8')
}

export function markdownIn(folder: string): string[] {
  return readdirSync(path.join(repository, folder), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.md'))
    .map((file) => path.posix.join(folder, file.split(path.sep).join('/')))
}

export function isProduct(file: string): boolean {
  return productFolders.some((folder) => isIn(file, folder))
}

export function isIn(file: string, folder: string): boolean {
  return file === folder || file.startsWith(`${folder}/`)
}

function parse(file: string, text: string): Source {
  const options = { languageVersion: ts.ScriptTarget.Latest, jsDocParsingMode: ts.JSDocParsingMode.ParseNone }
  return { path: file, text, tree: ts.createSourceFile(file, text, options, true) }
}

/** A cache: many rules need the imports of each file, and finding them searches the syntax tree. */
const knownImports = new WeakMap<Source, readonly Import[]>()

export function importsOf(source: Source): readonly Import[] {
  if (!knownImports.has(source)) knownImports.set(source, findImports(source))
  return knownImports.get(source)!
}

function findImports(source: Source): Import[] {
  const found: Import[] = []
  const add = (specifier: ts.Node, names: readonly string[]) => {
    if (ts.isStringLiteralLike(specifier)) found.push(describe(source.path, specifier.text, names))
  }
  const visit = (node: ts.Node): void => {
    if (ts.isImportDeclaration(node)) add(node.moduleSpecifier, importedNames(node.importClause))
    else if (ts.isExportDeclaration(node) && node.moduleSpecifier !== undefined) {
      add(node.moduleSpecifier, reexportedNames(node))
    } else if (ts.isCallExpression(node) && node.expression.kind === ts.SyntaxKind.ImportKeyword) {
      if (node.arguments[0] !== undefined) add(node.arguments[0], ['*'])
    } else if (ts.isImportTypeNode(node) && ts.isLiteralTypeNode(node.argument)) add(node.argument.literal, ['*'])
    if (source.text.slice(node.pos, node.end).includes('import')) ts.forEachChild(node, visit)
  }
  ts.forEachChild(source.tree, visit)
  return found
}

function describe(from: string, specifier: string, names: readonly string[]): Import {
  if (specifier.startsWith('.')) {
    const file = path.posix.join(path.posix.dirname(from), specifier)
    return { specifier, file, package: undefined, names }
  }
  const parts = specifier.split('/')
  const name = specifier.startsWith('@') ? parts.slice(0, 2).join('/') : parts[0]!
  return { specifier, file: undefined, package: specifier.startsWith('node:') ? 'node' : name, names }
}

function importedNames(clause: ts.ImportClause | undefined): string[] {
  if (clause === undefined) return []
  const names = clause.name === undefined ? [] : ['default']
  const bindings = clause.namedBindings
  if (bindings === undefined) return names
  if (ts.isNamespaceImport(bindings)) return [...names, '*']
  return [...names, ...bindings.elements.map((element) => (element.propertyName ?? element.name).text)]
}

function reexportedNames(node: ts.ExportDeclaration): string[] {
  if (node.exportClause === undefined || ts.isNamespaceExport(node.exportClause)) return ['*']
  return node.exportClause.elements.map((element) => (element.propertyName ?? element.name).text)
}

/** The position of a node as `file:line`, which editors understand. */
export function where(source: Source, node: ts.Node): string {
  return `${source.path}:${source.tree.getLineAndCharacterOfPosition(node.getStart(source.tree)).line + 1}`
}
