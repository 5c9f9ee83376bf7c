/** Topics that know the type of their bodies, and perhaps check them. */
import { checkOldPattern } from '../../wire/model/name-checks.ts'
import type { Body } from './message.ts'
import { checkSchema, type StandardSchema } from './schema.ts'

/**
 * A topic or a pattern with the type of its bodies. Handlers get a `T`. Publishers give a `Given`, which is another type
 * only if the schema changes values.
 */
export interface Topic<T = Body, Given = T> {
  readonly name: string
  readonly schema?: StandardSchema<T, Given> | undefined
}

/** The type of a body that is sent to a topic. Plain strings take any body. */
export type BodyFor<To> = To extends { readonly schema?: StandardSchema<Body, infer Given> | undefined }
  ? Given
  : unknown

/** The same type. But TypeScript does not guess `T` from a value of this type, so the topic alone decides. */
export type Exactly<T> = [T][T extends unknown ? 0 : never]

/**
 * Makes a topic that `publish`, `request`, `subscribe` and `respond` take in place of its name. With a schema, each body
 * is checked when it is sent and when it arrives. Without one, only TypeScript checks the type:
 * `topic<Order>('orders.created')`. Throws MeshError Validation for an invalid name, and for a schema without
 * `~standard`.
 */
export function topic<T = Body, Given = T>(name: string, schema?: StandardSchema<T, Given>): Topic<T, Given> {
  checkOldPattern(name)
  checkSchema('topic', schema)
  return { name, schema }
}

/** Returns the parts of a topic that a call was given. A value that is no topic stands for its own name. */
export function partsOf(given: string | Topic): Topic {
  return typeof given === 'object' && given !== null ? given : { name: given }
}
