/** The conditions of a filter policy on the values of one key: literals and operators. None uses a regular expression. */

import { BlockList, isIP } from 'node:net'
import { isObject } from '../../../../wire/guards.ts'
import { type AwsError, invalidParameter, quoted } from '../codec/errors.ts'

/**
 * The work limit for evaluating all filter policies for one publish request, about a tenth of a second. A step is one
 * comparison of short values.
 */
const STEPS_MAX = 10_000_000
const STEPS_PER_ADDRESS = 200
const NUMBER_MAX = 1e9

export type Scalar = string | number | boolean | null
/** A compiled condition of a filter policy. It gets all values that a message has for one key. */
export type Condition = (values: readonly Scalar[], budget: Budget) => boolean
type Test = (value: Scalar, budget: Budget) => boolean

/** Limits the number of comparisons that filter policies may make for one request. */
export class Budget {
  #steps = 0

  spend(steps: number): void {
    this.#steps += steps
    if (this.#steps <= STEPS_MAX) return
    throw invalidParameter(`The topic's filter policies need more than ${STEPS_MAX} comparisons for this request.`)
  }
}

export function invalidPolicy(problem: string): AwsError {
  return invalidParameter(`Invalid FilterPolicy: ${problem}.`)
}

export function isScalar(value: unknown): value is Scalar {
  return typeof value !== 'object' || value === null
}

const textOperators = new Map<string, (operand: string) => (value: string, budget: Budget) => boolean>([
  ['prefix', (start) => (value) => value.startsWith(start)],
  ['suffix', (end) => (value) => value.endsWith(end)],
  ['equals-ignore-case', equalsIgnoringCase],
  ['wildcard', wildcard],
  ['cidr', cidr],
])

export function isOperator(name: string): boolean {
  return textOperators.has(name) || ['exists', 'numeric', 'anything-but'].includes(name)
}

/**
 * Compiles the array that a filter policy has for one key. The condition holds if any literal or operator in it does.
 */
export function conditionOf(alternatives: readonly unknown[]): Condition {
  const literals = new Set(alternatives.filter(isScalar))
  const conditions = alternatives.filter((each) => !isScalar(each)).map(operatorOf)
  if (literals.size > 0) conditions.unshift(forSome((value) => literals.has(value)))
  return (values, budget) => conditions.some((condition) => condition(values, budget))
}

function forSome(test: Test): Condition {
  return (values, budget) => {
    budget.spend(values.length)
    return values.some((value) => test(value, budget))
  }
}

function operatorOf(alternative: unknown): Condition {
  const [name, operand] = soleField(alternative)
  if (name === 'numeric') return forSome(numeric(operand))
  if (name === 'anything-but') return forSome(anythingBut(operand))
  if (name !== 'exists') return forSome(textTest(name, operand))
  if (typeof operand !== 'boolean') throw invalidPolicy('exists takes true or false')
  return operand ? forSome((value) => value !== null && value !== '') : (values) => values.length === 0
}

function soleField(value: unknown): [name: string, operand: unknown] {
  const fields = isObject(value) ? Object.entries(value) : []
  if (fields.length === 1) return fields[0]!
  throw invalidPolicy('a value must be a string, a number, true, false, null, or an object with one operator')
}

function textTest(name: string, operand: unknown): Test {
  const operator = textOperators.get(name)
  if (operator === undefined)
    throw invalidPolicy(`the operator ${quoted(name)} is unknown, or not allowed in this place`)
  if (typeof operand !== 'string') throw invalidPolicy(`${name} takes a string`)
  const test = operator(operand)
  return (value, budget) => typeof value === 'string' && test(value, budget)
}

function anythingBut(operand: unknown): Test {
  const listOf = (value: unknown): readonly unknown[] => {
    if (Array.isArray(value) && value.length === 0) throw invalidPolicy('anything-but takes no empty array')
    return Array.isArray(value) ? value : [value]
  }
  if (isObject(operand)) {
    const [name, operands] = soleField(operand)
    const tests = listOf(operands).map((each) => textTest(name, each))
    return (value, budget) => {
      budget.spend(tests.length)
      return !tests.some((test) => test(value, budget))
    }
  }
  const excluded = new Set(listOf(operand))
  if ([...excluded].every((each) => typeof each === 'string' || typeof each === 'number')) {
    return (value) => !excluded.has(value)
  }
  throw invalidPolicy('anything-but takes strings, numbers, or one operator on strings')
}

const comparisons = new Map<unknown, (value: number, bound: number) => boolean>([
  ['=', (value, bound) => value === bound],
  ['<', (value, bound) => value < bound],
  ['<=', (value, bound) => value <= bound],
  ['>', (value, bound) => value > bound],
  ['>=', (value, bound) => value >= bound],
])

function numeric(operand: unknown): Test {
  if (!Array.isArray(operand) || (operand.length !== 2 && operand.length !== 4)) {
    throw invalidPolicy('numeric takes an array with one or two comparisons')
  }
  const [lower, low, upper, high] = operand
  const first = comparison(lower, low)
  if (operand.length === 2) return first
  const second = comparison(upper, high)
  if (lower.startsWith('>') && upper.startsWith('<') && low < high) {
    return (value, budget) => first(value, budget) && second(value, budget)
  }
  throw invalidPolicy('a numeric range needs a lower bound, and then a greater upper bound')
}

function comparison(sign: unknown, bound: unknown): Test {
  const compare = comparisons.get(sign)
  if (compare === undefined) throw invalidPolicy(`numeric compares with ${[...comparisons.keys()].join(' ')}`)
  if (typeof bound !== 'number' || Math.abs(bound) > NUMBER_MAX) {
    throw invalidPolicy(`numeric compares with numbers from -${NUMBER_MAX} to ${NUMBER_MAX}`)
  }
  return (value) => typeof value === 'number' && compare(value, bound)
}

function equalsIgnoringCase(operand: string): (value: string, budget: Budget) => boolean {
  const wanted = operand.toLowerCase()
  return (value, budget) => {
    // A value longer than the operand cannot match, since no string becomes shorter in lower case.
    if (value.length > wanted.length) return false
    budget.spend(4 + value.length)
    return value.toLowerCase() === wanted
  }
}

/** In the pattern, `*` matches any characters. A backslash escapes `*` or another backslash. */
function wildcard(pattern: string): (value: string, budget: Budget) => boolean {
  const parts = ['']
  for (let i = 0; i < pattern.length; i++) {
    if (pattern[i] === '*') {
      if (parts.length > 1 && parts.at(-1) === '') throw invalidPolicy('a wildcard has two * in a row')
      parts.push('')
      continue
    }
    if (pattern[i] === '\\' && !['*', '\\'].includes(pattern[++i] ?? '')) {
      throw invalidPolicy('a backslash in a wildcard must come before * or a backslash')
    }
    parts[parts.length - 1] += pattern[i]!
  }
  const [first, last, inner] = [parts[0]!, parts.at(-1)!, parts.slice(1, -1)]
  if (parts.length === 1) return (value) => value === first
  return (value, budget) => {
    if (!value.startsWith(first) || !value.endsWith(last)) return false
    budget.spend(inner.length > 0 ? value.length >> 2 : 0)
    // Match each literal part between two `*` at its earliest occurrence. That leaves the most room for the later
    // parts, so no backtracking is needed.
    let at = first.length
    for (const part of inner) {
      const found = value.indexOf(part, at)
      if (found < 0) return false
      at = found + part.length
    }
    return at <= value.length - last.length
  }
}

function cidr(block: string): (value: string, budget: Budget) => boolean {
  const [address = '', bits = '', ...rest] = block.split('/')
  const version = versionOf(address)
  if (version === 0 || rest.length > 0 || !/^\d+$/.test(bits) || Number(bits) > (version === 4 ? 32 : 128)) {
    throw invalidPolicy(`${quoted(block)} is not a CIDR block`)
  }
  const family = version === 4 ? 'ipv4' : 'ipv6'
  const subnet = new BlockList()
  subnet.addSubnet(address, Number(bits), family)
  return (value, budget) => {
    budget.spend(STEPS_PER_ADDRESS)
    return versionOf(value) === version && subnet.check(value, family)
  }
}

/** Returns the IP version, 4 or 6. Returns 0 unless the text is an IP address without a zone. */
function versionOf(address: string): number {
  return address.length > 45 || address.includes('%') ? 0 : isIP(address)
}
