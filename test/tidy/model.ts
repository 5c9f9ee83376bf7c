/**
 * Checks that the reference model of the state machine runs no product code. A bug in shared code would be on both
 * sides of the comparison, and no random test could find it. Types may be shared.
 */
import ts from 'typescript'
import { importsOf, type Source, type Sources } from './sources.ts'

/** The values that the model may import from outside its folder. None of them contains a rule under test. */
const allowed: Readonly<Record<string, readonly string[]>> = {
  'node:util': ['isDeepStrictEqual'],
  'wire/frames/settle.ts': ['SettleOutcome'],
  'wire/message/attributes.ts': ['DedupMode'],
  'test/machine/support/frames.ts': ['attributesOf', 'errorsOf', 'messageOf', 'WALL_AHEAD_MS'],
}

function isModel(file: string): boolean {
  return file.startsWith('test/machine/model/')
}

export function checkModelImports(sources: Sources): string[] {
  return [...sources.values()].filter(({ path }) => isModel(path)).flatMap(sharedValues)
}

function sharedValues(source: Source): string[] {
  const types = importedTypes(source)
  return importsOf(source).flatMap(({ specifier, file = specifier, names }) => {
    if (isModel(file)) return []
    const values = (names.length === 0 ? ['*'] : names).filter((name) => !types.has(`${specifier} ${name}`))
    const shared = values.filter((name) => !allowed[file]?.includes(name))
    return shared.map((name) => `${source.path} takes ${name} from ${file}; the model needs a version of its own`)
  })
}

/** The type-only imports, each as `specifier name`. */
function importedTypes({ tree }: Source): Set<string> {
  const types = new Set<string>()
  for (const { importClause, moduleSpecifier } of tree.statements.filter(ts.isImportDeclaration)) {
    const bindings = importClause?.namedBindings
    if (bindings === undefined || !ts.isNamedImports(bindings) || !ts.isStringLiteral(moduleSpecifier)) continue
    for (const element of bindings.elements.filter(ts.isTypeOnlyImportDeclaration)) {
      types.add(`${moduleSpecifier.text} ${(element.propertyName ?? element.name).text}`)
    }
  }
  return types
}
