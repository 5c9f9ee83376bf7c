/** Filter policies. They are compiled once, and judged on the attributes or the body of each message. */
import { quoted } from '../codec/errors.ts'
import type { Attribute, Attributes } from '../messages/attributes.ts'
import { type Budget, conditionOf, invalidPolicy, isObject, isOperator, isScalar, type Scalar } from './conditions.ts'

const KEYS_MAX = 5
const COMBINATIONS_MAX = 150
const DEPTH_MAX = 32

/** The values of one key. Arrays are flattened. */
interface Field {
  readonly scalars: readonly Scalar[]
  readonly objects: readonly Fields[]
}

/** An object of the message. A key is read once, however many policies name it. */
class Fields {
  readonly isEmpty: boolean
  readonly #object: Readonly<Record<string, unknown>>
  #read: Map<string, Field> | undefined

  constructor(object: Readonly<Record<string, unknown>>) {
    this.#object = object
    this.isEmpty = Object.keys(object).length === 0
  }

  get(key: string): Field {
    if (!Object.hasOwn(this.#object, key)) return NO_FIELD
    this.#read ??= new Map()
    if (!this.#read.has(key)) this.#read.set(key, fieldOf(this.#object[key]))
    return this.#read.get(key)!
  }
}

const NO_FIELD: Field = { scalars: [], objects: [] }
const NO_FIELDS = new Fields({})

function fieldOf(value: unknown): Field {
  // A worklist, since arrays may be nested more deeply than the stack allows.
  const all = [value]
  for (const each of all) if (Array.isArray(each)) for (const item of each) all.push(item)
  return { scalars: all.filter(isScalar), objects: all.filter(isObject).map((each) => new Fields(each)) }
}

/** A message, as filters see it. Its parts are parsed when a filter needs them. */
export class Candidate {
  readonly #text: string
  readonly #attributes: Attributes
  #ofBody: Fields | undefined
  #ofAttributes: Fields | undefined

  constructor(body: string, attributes: Attributes) {
    this.#text = body
    this.#attributes = attributes
  }

  get body(): Fields {
    if (this.#ofBody === undefined) {
      const parsed = parseJson(this.#text)
      this.#ofBody = isObject(parsed) ? new Fields(parsed) : NO_FIELDS
    }
    return this.#ofBody
  }

  get attributes(): Fields {
    this.#ofAttributes ??= new Fields(
      Object.fromEntries(Array.from(this.#attributes, ([name, attribute]) => [name, valueIn(attribute)])),
    )
    return this.#ofAttributes
  }
}

/** Filters ignore bytes. */
function valueIn({ type, value }: Attribute): unknown {
  if (typeof value !== 'string') return []
  if (type === 'String.Array' || type === 'Number.Array') return parseJson(value) ?? value
  return type.startsWith('Number') ? Number(value) : value
}

/** Undefined unless the text is JSON. */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

/** Throws AwsError if the budget is used up. */
export type Filter = (message: Candidate, budget: Budget) => boolean

interface Rule {
  readonly matches: (fields: Fields, budget: Budget) => boolean
  /** The number of ways to choose one value for each key. */
  readonly combinations: number
}

/** Throws AwsError if the policy is invalid. */
export function parseFilter(text: string, isOfBody: boolean): Filter {
  const policy = parseJson(text)
  if (!isObject(policy)) throw invalidPolicy('it must be a JSON object')
  if (Object.keys(policy).length > KEYS_MAX) throw invalidPolicy(`it may have ${KEYS_MAX} keys`)
  const { matches, combinations } = allOf(policy, isOfBody, 1)
  if (combinations > COMBINATIONS_MAX) {
    throw invalidPolicy(`it has ${combinations} combinations of values, and may have ${COMBINATIONS_MAX}`)
  }
  return (message, budget) => {
    const fields = isOfBody ? message.body : message.attributes
    // As in SNS, not even `exists: false` matches a message without any key.
    return !fields.isEmpty && matches(fields, budget)
  }
}

function allOf(policy: Readonly<Record<string, unknown>>, mayNest: boolean, depth: number): Rule {
  if (depth > DEPTH_MAX) throw invalidPolicy(`it may have ${DEPTH_MAX} levels`)
  const rules = Object.entries(policy).map(([key, value]) => ruleOf(key, value, mayNest, depth))
  if (rules.length === 0) throw invalidPolicy('it has an empty object')
  return {
    matches(fields, budget) {
      budget.spend(rules.length)
      return rules.every(({ matches }) => matches(fields, budget))
    },
    combinations: rules.reduce((product, { combinations }) => product * combinations, 1),
  }
}

function ruleOf(key: string, value: unknown, mayNest: boolean, depth: number): Rule {
  if (key === '$or' && areAlternatives(value)) {
    const rules = value.map((each) => allOf(each, mayNest, depth + 1))
    return {
      matches: (fields, budget) => rules.some(({ matches }) => matches(fields, budget)),
      combinations: rules.reduce((sum, { combinations }) => sum + combinations, 0),
    }
  }
  if (isObject(value)) {
    if (!mayNest) throw invalidPolicy('nested keys need the FilterPolicyScope MessageBody')
    const inner = allOf(value, mayNest, depth + 1)
    // In an array of objects, one object must match all keys.
    const matches: Rule['matches'] = (fields, budget) => {
      const { objects } = fields.get(key)
      return objects.length === 0
        ? inner.matches(NO_FIELDS, budget)
        : objects.some((each) => inner.matches(each, budget))
    }
    return { matches, combinations: inner.combinations }
  }
  if (!Array.isArray(value) || value.length === 0) {
    throw invalidPolicy(`the key ${quoted(key)} must have an object, or an array with values`)
  }
  const condition = conditionOf(value)
  const matches: Rule['matches'] = (fields, budget) => {
    budget.spend(value.length)
    return condition(fields.get(key).scalars, budget)
  }
  return { matches, combinations: value.length }
}

/** Otherwise `$or` is an ordinary key. */
function areAlternatives(value: unknown): value is readonly Readonly<Record<string, unknown>>[] {
  return (
    Array.isArray(value) &&
    value.length > 1 &&
    value.every((each) => isObject(each) && !Object.keys(each).some(isOperator))
  )
}
