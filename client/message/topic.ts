/** Typed topics, with an optional schema. */
import { checkOldPattern, checkPattern } from '../../wire/model/name-checks.ts'
import type { Body } from './message.ts'
import { checkSchema, type StandardSchema } from './schema.ts'

/**
 * A topic or a pattern with the type of its bodies, created by `topic()`. Handlers get a `T`. Publishers pass a
 * `Given`, which is another type only if the schema transforms values. In the same way a requester gets an `Answer`,
 * and a responder returns an `AnswerGiven`. `Kind` says which calls accept the topic: by default, all of them.
 */
export interface Topic<T = Body, Given = T, Answer = Body, AnswerGiven = Answer, Kind = Body> {
  /** `event`, `call` or `streamed-call` for a contract. Undefined for the result of `topic()`. */
  readonly kind?: Kind | undefined
  /** The topic or pattern. */
  readonly name: string
  /** Validates each body when it is sent and when it arrives. */
  readonly schema?: StandardSchema<T, Given> | undefined
  /** Validates each reply to a request when it is sent and when it arrives. */
  readonly answerSchema?: StandardSchema<Answer, AnswerGiven> | undefined
  /** For each `code` of an error, the schema that validates its `data` when it is sent and when it arrives. */
  readonly errorSchemas?: Readonly<Record<string, StandardSchema>> | undefined
}

/** A topic that can be published, broadcast and bound: the result of `eventTopic()` or of `topic()`. */
export type EventTopic<T = Body, Given = T> = Topic<T, Given, Body, Body, 'event'>

/** One or several patterns, each as a name or a typed topic. */
export type Patterns<Given = Body> = string | EventTopic<Body, Given> | readonly (string | EventTopic<Body, Given>)[]

/** The type of a body that is sent to a topic. A topic that is a plain string accepts any body. */
export type BodyFor<To> = To extends { readonly schema?: StandardSchema<Body, infer Given> | undefined }
  ? Given
  : unknown

/**
 * The type `T`, excluded from inference (like `NoInfer`). A call's body is then checked against the type of its topic,
 * and cannot widen that type.
 */
export type Exactly<T> = [T][T extends unknown ? 0 : never]

/**
 * Creates a typed topic, which every call accepts in place of a topic's name or a pattern. `eventTopic`, `callTopic`
 * and `streamedCallTopic` also say how the topic is used.
 *
 * With a schema, each body is validated when it is sent and when it arrives. Without one, only
 * TypeScript checks the type: `topic<Order>('orders.created')`.
 *
 * A second schema types and validates the replies to requests, and each chunk of a stream:
 * `topic('price', Ask, Answer)`.
 *
 * Throws `Validation` for an invalid name, and for a schema without `~standard`.
 */
export function topic<T = Body, Given = T, Answer = Body, AnswerGiven = Answer>(
  name: string,
  schema?: StandardSchema<T, Given>,
  answerSchema?: StandardSchema<Answer, AnswerGiven>,
): Topic<T, Given, Answer, AnswerGiven> {
  checkOldPattern(name)
  checkSchema('topic', schema)
  checkSchema('topic', answerSchema)
  return answerSchema === undefined ? { name, schema } : { name, schema, answerSchema }
}

export function partsOf(given: string | Topic): Topic {
  return typeof given === 'object' && given !== null ? given : { name: given }
}

/** Returns the name of a typed topic, and any other value as it is, so that the check of the name can describe it. */
export function nameOf(given: string | Topic): string {
  return typeof given === 'object' && typeof given?.name === 'string' ? given.name : (given as string)
}

/** Throws MeshError Validation for an invalid pattern. */
export function patternsOf(given: Patterns | undefined): string[] {
  const patterns = [given ?? []].flat().map(nameOf)
  for (const pattern of patterns) checkPattern(pattern)
  return patterns
}
