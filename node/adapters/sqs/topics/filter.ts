/** Filter policies. They are compiled once, and evaluated on the attributes or the body of each message. */

import { isObject, parseJson } from '../../../../wire/guards.ts'
import { quoted } from '../codec/errors.ts'
import type { Attribute, Attributes } from '../messages/attributes.ts'
import { type Budget, conditionOf, invalidPolicy, isOperator, isScalar, type Scalar } from './conditions.ts'

const KEYS_MAX = 5
const COMBINATIONS_MAX = 150
const DEPTH_MAX = 32
const STEPS_PER_DOTTED_KEY = 10

/** The values that a message has for one key, split into scalars and nested objects. Arrays are flattened. */
interface Field {
  readonly scalars: readonly Scalar[]
  readonly objects: readonly Fields[]
}

/**
 * A message's attributes, or a JSON object in its body, as filters read it. The values of each key are cached, so they
 * are extracted once however many policies name the key.
 */
class Fields {
  readonly isEmpty: boolean
  readonly hasDottedKeys: boolean
  readonly #object: Readonly<Record<string, unknown>>
  #read: Map<string, Field> | undefined

  constructor(object: Readonly<Record<string, unknown>>) {
    this.#object = object
    const keys = Object.keys(object)
    this.isEmpty = keys.length === 0
    this.hasDottedKeys = keys.some((key) => key.includes('.'))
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
  // Arrays are flattened without recursion, since they may be nested more deeply than the stack allows.
  const all = [value]
  for (const each of all) if (Array.isArray(each)) for (const item of each) all.push(item)
  return { scalars: all.filter(isScalar), objects: all.filter(isObject).map((each) => new Fields(each)) }
}

/** A message against which filter policies are evaluated. It is parsed only when a filter needs that. */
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

function valueIn({ type, value }: Attribute): unknown {
  if (typeof value !== 'string') return []
  if (type === 'String.Array' || type === 'Number.Array') return parseJson(value) ?? value
  return type.startsWith('Number') ? Number(value) : value
}

/** Returns whether a message matches. Throws AwsError if the request's work budget is used up. */
export type Filter = (message: Candidate, budget: Budget) => boolean

/**
 * The objects of a message in which a nested part of a filter policy looks up its keys. There may be several, because
 * `{"a.b": 1}` in a body means the same as `{"a": {"b": 1}}`. So the policy `{"a": {"b": …}}` looks for the key `b` in
 * the object `a`, and also for the key `a.b` in the enclosing object.
 */
type Scope = readonly { readonly fields: Fields; readonly prefix: string }[]

/** A key of a policy with its value. `depth` is its nesting level in the policy's JSON. */
type Entry = readonly [key: string, value: unknown, depth: number]

interface Rule {
  readonly matches: (scope: Scope, budget: Budget) => boolean
  /** The number of ways to choose one value for each key of the policy. SNS limits it, as a measure of complexity. */
  readonly combinations: number
}

/** Throws AwsError if the policy is invalid. */
export function parseFilter(text: string, isOfBody: boolean): Filter {
  const policy = parseJson(text)
  if (!isObject(policy)) throw invalidPolicy('it must be a JSON object')
  if (Object.keys(policy).length > KEYS_MAX) throw invalidPolicy(`it may have ${KEYS_MAX} keys`)
  const { matches, combinations } = allOf(entriesOf(policy, 1), isOfBody, 1)
  if (combinations > COMBINATIONS_MAX) {
    throw invalidPolicy(`it has ${combinations} combinations of values, and may have ${COMBINATIONS_MAX}`)
  }
  return (message, budget) => {
    const fields = isOfBody ? message.body : message.attributes
    // As in SNS, empty attributes or an empty body match no filter policy, not even a policy with `exists: false`.
    return !fields.isEmpty && matches([{ fields, prefix: '' }], budget)
  }
}

function entriesOf(policy: Readonly<Record<string, unknown>>, depth: number): Entry[] {
  if (depth > DEPTH_MAX) throw invalidPolicy(`it may have ${DEPTH_MAX} levels`)
  if (Object.keys(policy).length === 0) throw invalidPolicy('it has an empty object')
  return Object.entries(policy).map(([key, value]) => [key, value, depth])
}

/**
 * Compiles keys of a filter policy into a rule that holds if all of them match. With `mayNest`, a dot in a key means
 * nesting. `level` is the nesting level of these keys; from `DEPTH_MAX` on, a dot is an ordinary character, which
 * bounds the recursion.
 */
function allOf(entries: readonly Entry[], mayNest: boolean, level: number): Rule {
  const rules: Rule[] = []
  const nested = new Map<string, Entry[]>()
  const nest = (key: string, inner: Entry[]) => nested.set(key, [...(nested.get(key) ?? []), ...inner])
  for (const [key, value, depth] of entries) {
    const dot = mayNest && level < DEPTH_MAX ? key.indexOf('.') : -1
    if (dot >= 0) nest(key.slice(0, dot), [[key.slice(dot + 1), value, depth]])
    else if (isObject(value)) nest(key, entriesOf(value, depth + 1))
    else if (key !== '$or' || !areAlternatives(value)) rules.push(valuesRule(key, value))
    else rules.push(anyOf(value.map((each) => allOf(entriesOf(each, depth + 1), mayNest, level))))
  }
  if (nested.size > 0 && !mayNest) throw invalidPolicy('nested keys need the FilterPolicyScope MessageBody')
  for (const [key, inner] of nested) rules.push(nestedRule(key, allOf(inner, mayNest, level + 1)))
  return {
    matches(scope, budget) {
      budget.spend(rules.length)
      return rules.every(({ matches }) => matches(scope, budget))
    },
    combinations: rules.reduce((product, { combinations }) => product * combinations, 1),
  }
}

function anyOf(rules: readonly Rule[]): Rule {
  return {
    matches: (scope, budget) => rules.some(({ matches }) => matches(scope, budget)),
    combinations: rules.reduce((sum, { combinations }) => sum + combinations, 0),
  }
}

/** If the message has an array of objects under `key`, at least one object must match all of `inner` by itself. */
function nestedRule(key: string, inner: Rule): Rule {
  const matches: Rule['matches'] = (scope, budget) => {
    const { objects } = fieldIn(scope, key, budget)
    const ancestors = scope
      .filter(({ fields }) => fields.hasDottedKeys)
      .map(({ fields, prefix }) => ({ fields, prefix: `${prefix}${key}.` }))
    if (objects.length === 0) return inner.matches(ancestors, budget)
    return objects.some((fields) => inner.matches([...ancestors, { fields, prefix: '' }], budget))
  }
  return { matches, combinations: inner.combinations }
}

function valuesRule(key: string, values: unknown): Rule {
  if (!Array.isArray(values) || values.length === 0) {
    throw invalidPolicy(`the key ${quoted(key)} must have an object, or an array with values`)
  }
  const condition = conditionOf(values)
  const matches: Rule['matches'] = (scope, budget) => {
    budget.spend(values.length)
    return condition(fieldIn(scope, key, budget).scalars, budget)
  }
  return { matches, combinations: values.length }
}

function fieldIn(scope: Scope, key: string, budget: Budget): Field {
  let all = NO_FIELD
  for (const { fields, prefix } of scope) {
    if (prefix !== '') budget.spend(STEPS_PER_DOTTED_KEY + ((prefix.length + key.length) >> 2))
    const field = fields.get(prefix + key)
    if (all === NO_FIELD) all = field
    else if (field !== NO_FIELD) {
      all = { scalars: all.scalars.concat(field.scalars), objects: all.objects.concat(field.objects) }
      budget.spend(all.scalars.length + all.objects.length)
    }
  }
  return all
}

/** Whether the value of `$or` is a list of alternative policies. If not, `$or` is an ordinary key. */
function areAlternatives(value: unknown): value is readonly Readonly<Record<string, unknown>>[] {
  return (
    Array.isArray(value) &&
    value.length > 1 &&
    value.every((each) => isObject(each) && !Object.keys(each).some(isOperator))
  )
}
