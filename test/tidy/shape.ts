/** Checks the shape of files: each has a header comment, is used somewhere, and has no to-do notes. */
import ts from 'typescript'
import { importsOf, isProduct, type Source, type Sources, where } from './sources.ts'

const isTest = (file: string) => file.endsWith('.test.ts')
/** The tests of these checks contain deliberate violations. */
const isAboutChecks = (file: string) => file.startsWith('test/tidy/')

/** Every file except tests must begin with a comment that describes it. Test names serve that purpose in tests. */
export function checkHeaders(sources: Sources): string[] {
  return [...sources.values()]
    .filter(({ path, text }) => !isTest(path) && !/^(#![^\n]*\n)?\/\*\*\s/.test(text))
    .map(({ path }) => `${path} does not open with a header comment`)
}

/** Reports to-do notes, which belong in the issue tracker. */
export function checkTodoNotes(sources: Sources): string[] {
  const problems: string[] = []
  for (const { path, text } of sources.values()) {
    const word = /\b(TODO|FIXME|XXX|HACK)\b/.exec(text)
    if (word !== null && !isAboutChecks(path)) problems.push(`${path} says ${word[0]}`)
  }
  return problems
}

/** All property tests must use the fixed seed, which is set in one place. */
export function checkPropertySeed(sources: Sources): string[] {
  return [...sources.values()]
    .filter(({ path }) => path !== 'test/support/property.ts')
    .filter((source) => importsOf(source).some((each) => each.package === 'fast-check'))
    .map(({ path }) => `${path} imports fast-check directly instead of through test/support/property.ts`)
}

/** A property that is not awaited cannot fail its test. */
export function checkAwaitedProperties(sources: Sources): string[] {
  return [...sources.values()]
    .filter(({ path, text }) => !path.startsWith('test/tidy') && /(?<!await )fc\.assert\(/.test(text))
    .map(({ path }) => `${path} calls fc.assert without await`)
}

export function checkDefaultExports(sources: Sources): string[] {
  const problems: string[] = []
  for (const source of sources.values()) {
    for (const statement of source.tree.statements) {
      const modifiers = ts.canHaveModifiers(statement) ? ts.getModifiers(statement) : undefined
      const isDefault =
        ts.isExportAssignment(statement) || modifiers?.some(({ kind }) => kind === ts.SyntaxKind.DefaultKeyword)
      if (isDefault) problems.push(`${where(source, statement)} is a default export`)
    }
  }
  return problems
}

/** Comments and tests cite the traps of docs/internals/TRAPS.md by number. The number must be on that list. */
export function checkTrapNumbers(sources: Sources, trapsMax: number): string[] {
  const problems: string[] = []
  for (const { path, text } of sources.values()) {
    if (isAboutChecks(path)) continue
    for (const [, numbers] of text.matchAll(/\btraps? (\d+(?:(?:, | and |–)\d+)*)/g)) {
      for (const number of numbers!.split(/\D+/)) {
        if (Number(number) < 1 || Number(number) > trapsMax) problems.push(`${path} cites trap ${number}`)
      }
    }
  }
  return problems
}

/**
 * Finds files that nothing imports. Product files must be reachable from `entryPoints`, and all others from
 * `entryPoints`, the tests or `mains`.
 */
export function checkDeadFiles(sources: Sources, entryPoints: readonly string[], mains: readonly string[]): string[] {
  const tests = [...sources.keys()].filter(isTest)
  const shipped = reachable(sources, entryPoints)
  const used = reachable(sources, [...entryPoints, ...mains, ...tests])
  return [...sources.keys()]
    .filter((file) => !(isProduct(file) ? shipped : used).has(file))
    .map(
      (file) =>
        `${file} is not reachable from ${isProduct(file) ? 'an entry point of the package' : 'any test or main'}`,
    )
}

function reachable(sources: Sources, from: readonly string[]): Set<string> {
  const seen = new Set<string>()
  const visit = (file: string): void => {
    const source = sources.get(file)
    if (seen.has(file) || source === undefined) return
    seen.add(file)
    for (const each of importsOf(source)) if (each.file !== undefined) visit(each.file)
  }
  for (const file of from) visit(file)
  return seen
}

/**
 * Finds functions, classes and constants that a product file exports and no other file imports. Exports of the
 * package's entry points are for its users. Types are not checked, since a type may be exported to describe a signature.
 */
export function checkDeadExports(sources: Sources, entryPoints: readonly string[]): string[] {
  const imported = new Set<string>()
  for (const source of sources.values()) {
    for (const { file, names } of importsOf(source)) for (const name of names) imported.add(`${file} ${name}`)
  }
  const problems: string[] = []
  for (const source of sources.values()) {
    if (!isProduct(source.path) || entryPoints.includes(source.path) || imported.has(`${source.path} *`)) continue
    // Importers name the module that a declaration file describes.
    if (source.path.endsWith('.d.ts')) continue
    for (const [name, node] of exportsOf(source)) {
      if (!imported.has(`${source.path} ${name}`))
        problems.push(`${where(source, node)} exports ${name} but no file imports it`)
    }
  }
  return problems
}

function exportsOf(source: Source): [string, ts.Node][] {
  const found: [string, ts.Node][] = []
  for (const statement of source.tree.statements) {
    if (ts.isExportDeclaration(statement) && statement.exportClause && ts.isNamedExports(statement.exportClause)) {
      for (const element of statement.exportClause.elements) {
        if (!statement.isTypeOnly && !element.isTypeOnly) found.push([element.name.text, element])
      }
    }
    const modifiers = ts.canHaveModifiers(statement) ? ts.getModifiers(statement) : undefined
    if (!modifiers?.some(({ kind }) => kind === ts.SyntaxKind.ExportKeyword)) continue
    if (ts.isVariableStatement(statement)) {
      for (const { name } of statement.declarationList.declarations) {
        if (ts.isIdentifier(name)) found.push([name.text, name])
      }
    } else if ((ts.isFunctionDeclaration(statement) || ts.isClassDeclaration(statement)) && statement.name) {
      found.push([statement.name.text, statement.name])
    }
  }
  return found
}
