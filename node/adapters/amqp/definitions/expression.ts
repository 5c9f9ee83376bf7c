/**
 * The regular expressions of RabbitMQ's permissions. An expression is matched directly against the known names. To
 * cover names that do not exist yet, it is also converted to meshmq's patterns with `*` and `#`. These patterns never
 * match more than the expression does.
 */

import { createContext, Script } from 'node:vm'
import { MeshError } from '../../../../wire/errors.ts'
import { encodeName } from '../../../../wire/model/name-escape.ts'
import { patternProblem } from '../../../../wire/model/names.ts'
import { Regex, type StepCounter } from '../../../../wire/model/policies/regex.ts'

// A regular expression is expanded into the alternatives that it can match, as `a(b|c)` into `ab` and `ac`. Each
// alternative is a string of literal characters and of the following markers for anchors and wildcards.
const START = '\u0001'
const END = '\u0002'
const ANY_CHAR = '\u0003'
const ANY_TEXT = '\u0004'
const SOME_TEXT = '\u0005'
/** Marks a part of a regular expression, such as a character class, that patterns with `*` and `#` cannot express. */
const OTHER = '\u0006'

const ALTERNATIVES_MAX = 200
const SOURCE_CHARS_MAX = 4096
/** The time limit for evaluating an expression, which stops one that backtracks exponentially. */
const TIMEOUT_MS = 5000
/** The most steps of the linear-time engine for all expressions of one translation in a node: a fraction of a second. */
const STEPS_MAX = 5_000_000

const tokens = /\\.|\[(?:\\.|[^\\\]])*\]?|\(\?(?:[:=!]|<[=!]?)|(?:[*+?]|\{\d+,?\d*\})\??|./gsu
/** Syntax that JavaScript accepts with another meaning than PCRE. */
const foreignSyntax = /\\[^\W_dDwWsSbB]|\[:|\[\^?\]|\{,|\p{Control}/u
const wildcards = new RegExp(`([${ANY_TEXT}${SOME_TEXT}]+)`)
const markers: Readonly<Record<string, string>> = { '^': START, $: END, '.': ANY_CHAR }

const filtering = new Script('subjects.map((subject) => regExp.test(subject))')
const scope = createContext()

export class Expression {
  readonly source: string
  /** The regular expression as patterns with the wildcards `*` and `#`. They may match fewer names, but never more. */
  readonly patterns: readonly string[]
  /** Whether `patterns` match every name that the regular expression matches. */
  readonly isExact: boolean
  #regExp: RegExp | undefined
  readonly #linear: { readonly regex: Regex; readonly counter: StepCounter } | undefined

  /**
   * Compiles a regular expression. With `counter`, matching takes linear time and is charged to the counter's work
   * budget. A node always passes a counter, since backtracking could block its event loop.
   */
  constructor(source: string, counter?: StepCounter) {
    this.source = source
    const regex = counter && Regex.compile(source)
    this.#linear = regex instanceof Regex ? { regex, counter: counter! } : undefined
    this.#regExp = typeof regex === 'string' ? undefined : compile(source)
    const all = this.#regExp === undefined ? [OTHER] : expand(source.match(tokens)?.reverse() ?? [])
    const alternatives = all.filter((each) => each !== START + END)
    const converted = alternatives.map(patternOf)
    this.patterns = [...new Set(converted.flatMap((each) => each?.pattern ?? []))]
    this.isExact = this.patterns.includes('#') || converted.every((each) => each?.isExact)
  }

  /** False if the expression is invalid, uses syntax that only PCRE knows, or has taken too long to evaluate. */
  get isUsable(): boolean {
    return this.#regExp !== undefined
  }

  /** Returns the names that match, or none if the expression is not usable. Throws MeshError LimitExceeded. */
  filter(names: readonly string[]): string[] {
    if (this.#regExp === undefined) return []
    if (this.patterns.includes('#')) return [...names]
    const linear = this.#linear
    if (linear !== undefined) return names.filter((name) => matchesWithinBudget(linear.regex, name, linear.counter))
    Object.assign(scope, { regExp: this.#regExp, subjects: names.map(bytesOf) })
    try {
      const matches = filtering.runInContext(scope, { timeout: TIMEOUT_MS }) as boolean[]
      return names.filter((_, index) => matches[index])
    } catch {
      this.#regExp = undefined
      return []
    }
  }
}

/** Throws MeshError LimitExceeded once the counter's budget is used up. */
function matchesWithinBudget(regex: Regex, name: string, counter: StepCounter): boolean {
  if (counter.steps < STEPS_MAX) return regex.matches(Buffer.from(name), counter)
  throw new MeshError(
    'LimitExceeded',
    "the regular expressions take too long for a node; use 'meshmq definitions import'",
  )
}

/** Converts a string to one character for each UTF-8 byte, since RabbitMQ's regular expressions match bytes. */
function bytesOf(text: string): string {
  return Buffer.from(text).toString('latin1')
}

function compile(source: string): RegExp | undefined {
  if (source.length > SOURCE_CHARS_MAX || foreignSyntax.test(source.replaceAll('\\\\', '/'))) return undefined
  try {
    return new RegExp(bytesOf(source))
  } catch {
    return undefined
  }
}

/** Pops the tokens of a regular expression up to the next unmatched `)`, and expands them into alternatives. */
function expand(stack: string[]): string[] {
  const done: string[] = []
  let open = ['']
  for (let token = stack.pop(); token !== undefined && token !== ')'; token = stack.pop()) {
    if (token === '|') {
      done.push(...open)
      open = ['']
      continue
    }
    let atoms = atomsOf(token, stack)
    // RabbitMQ matches bytes, so a quantifier after a multi-byte character repeats only its last byte. No pattern can
    // express that.
    if (/^(?:[*+?]|\{\d.)/.test(stack.at(-1) ?? ''))
      atoms = repeated(/\P{ASCII}/u.test(token) ? [OTHER] : atoms, stack.pop()!)
    if (open.length * atoms.length > ALTERNATIVES_MAX) atoms = [OTHER]
    open = open.flatMap((head) => atoms.map((atom) => head + atom))
  }
  return [...done, ...open]
}

function atomsOf(token: string, stack: string[]): string[] {
  if (token[0] === '(') {
    const group = expand(stack)
    return token === '(' || token === '(?:' ? group : [OTHER]
  }
  if (token === '[.]') return ['.']
  if (token[0] === '[' || /^\\[a-z]/i.test(token)) return [OTHER]
  return [token[0] === '\\' ? token.slice(1) : (markers[token] ?? token)]
}

function repeated(atoms: string[], [quantifier]: string): string[] {
  if (quantifier === '?' && !atoms.includes(OTHER)) return ['', ...atoms]
  if (atoms.join() !== ANY_CHAR || quantifier === '{') return [OTHER]
  return [quantifier === '*' ? ANY_TEXT : SOME_TEXT]
}

/**
 * Converts one alternative of a regular expression to a pattern with `*` and `#`. Returns undefined if there is no such
 * pattern. Two conversions make the pattern match fewer names, so that it is not exact: a wildcard inside a word is
 * narrowed to whole words, and `.` (any character) becomes a literal dot.
 */
function patternOf(alternative: string): { readonly pattern: string; readonly isExact: boolean } | undefined {
  const head = alternative[0] === START ? alternative.slice(1) : ANY_TEXT + alternative
  const text = head.at(-1) === END ? head.slice(0, -1) : head + ANY_TEXT
  // An expression such as `.` only requires one arbitrary character. It matches all names, since no name is empty.
  if ([ANY_TEXT + ANY_CHAR + ANY_TEXT, ANY_CHAR + ANY_TEXT].includes(text)) return { pattern: '#', isExact: true }
  if ([START, END, OTHER].some((marker) => text.includes(marker))) return undefined
  const words = text.replaceAll(ANY_CHAR, '.').split('.')
  const parts = words.map((word) => word.split(wildcards).filter(Boolean))
  if (parts.some((each) => each.length === 0 || each.some((part) => part.split(SOME_TEXT).length > 2))) return undefined
  const convert = (part: string, isWord: boolean) => {
    if (!wildcards.test(part)) return encodeName(part)
    return isWord || part.includes(SOME_TEXT) ? '*.#' : '#'
  }
  const pattern = parts.flatMap((each) => each.map((part) => convert(part, each.length === 1))).join('.')
  if (patternProblem(pattern) !== undefined) return undefined
  const isExact = !text.includes(ANY_CHAR) && parts.every((each) => each.length === 1)
  return { pattern: pattern === '*.#' ? '#' : pattern, isExact }
}
