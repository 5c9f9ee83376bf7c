/** Reads a file of hand-written JSON, which may have comments and trailing commas. */

import { type Node, type ParseError, parseTree, printParseErrorCode } from 'jsonc-parser'
import { MeshError } from '../../../wire/errors.ts'
import { readTextFile } from '../../base/text-file.ts'

/** The texts of the errors whose names do not tell a user enough. */
const explanations: Readonly<Record<string, string>> = {
  CloseBraceExpected: "a '}' is missing",
  CloseBracketExpected: "a ']' is missing",
  EndOfFileExpected: 'there is more text after the end of the JSON value',
  InvalidCharacter: 'a string has a control character, such as a tab',
  InvalidEscapeCharacter: 'a string has an invalid escape; write a backslash as \\\\',
  UnexpectedEndOfString: 'a string has no closing quotation mark on its line',
}

/**
 * Returns the object in the file. Throws MeshError Validation, which names the line. If an object has a field twice,
 * the last one wins, unless `rejectsRepeats` is set.
 */
export function readJsonFile(file: string, rejectsRepeats = false): Readonly<Record<string, unknown>> {
  const text = readTextFile(file)
  const lineAt = (offset: number): number => text.slice(0, offset).split(/\r\n|[\r\n]/).length
  // The library's `parse` would take a field named `__proto__` as the object's prototype.
  const contentOf = ({ type, value, children = [] }: Node): unknown => {
    if (type !== 'object') return type === 'array' ? children.map(contentOf) : value
    const fields = new Map<string, unknown>()
    for (const field of children) {
      const [name, content] = field.children as [Node, Node]
      if (rejectsRepeats && fields.has(name.value)) {
        const problem = `the field ${JSON.stringify(name.value)} is there twice`
        throw new MeshError('Validation', `${file}, line ${lineAt(name.offset)}: ${problem}`)
      }
      fields.set(name.value, contentOf(content))
    }
    return Object.fromEntries(fields)
  }
  try {
    const errors: ParseError[] = []
    const root = parseTree(text, errors, { allowTrailingComma: true })
    const [error] = errors
    if (error !== undefined) {
      throw new MeshError(
        'Validation',
        `${file} is not valid JSON: line ${lineAt(error.offset)}: ${describe(error, text)}`,
      )
    }
    if (root?.type !== 'object') throw new MeshError('Validation', `${file} must hold a JSON object`)
    return contentOf(root) as Readonly<Record<string, unknown>>
  } catch (error) {
    // The parser is recursive.
    throw error instanceof RangeError ? new MeshError('Validation', `${file} is nested too deeply`) : error
  }
}

/** Quotes at most one character of the text, since the file may hold secrets. */
function describe({ error, offset }: ParseError, text: string): string {
  if (text.trim() === '') return 'the file is empty'
  const name = printParseErrorCode(error)
  if (name !== 'InvalidSymbol') return explanations[name] ?? name.replace(/\B[A-Z]/g, ' $&').toLowerCase()
  return `unexpected '${String.fromCodePoint(text.codePointAt(offset)!)}'; names and strings need straight double quotes`
}
