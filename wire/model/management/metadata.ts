/**
 * The metadata of virtual hosts and users. The state machine validates and stores it, and only the AMQP adapter and
 * RabbitMQ's management API interpret it.
 */

const VIRTUAL_HOST_METADATA_CHARS_MAX = 1024
/** The size limit of the metadata of all users together, in characters of JSON. */
export const USER_METADATA_CHARS_MAX = 1_000_000

export const defaultQueueTypes = ['classic', 'quorum', 'stream'] as const

/** The description and the settings of a virtual host. */
export interface VirtualHostMetadata {
  /** A free-form description for operators. */
  readonly description?: string | undefined
  /** Labels for operators. They have no effect. */
  readonly tags?: readonly string[] | undefined
  /** The type of the durable queues that AMQP clients declare without `x-queue-type`. Default `classic`. */
  readonly defaultQueueType?: 'classic' | 'quorum' | 'stream' | undefined
}

export type UserMetadata = Readonly<Record<string, string>>
/** Changes of a user's metadata. Null removes an entry. */
export type UserMetadataChanges = Readonly<Record<string, string | null>>

export function virtualHostMetadataProblem(value: unknown): string | undefined {
  if (!isMap(value)) return 'the metadata of the virtual host is not a map'
  const { description = '', tags = [], defaultQueueType = 'classic', ...others } = value
  if (Object.keys(others).length > 0)
    return 'the metadata of a virtual host has only description, tags and defaultQueueType'
  if (typeof description !== 'string') return 'the description is not a string'
  if (!Array.isArray(tags) || tags.some((tag) => typeof tag !== 'string')) return 'the tags are not a list of strings'
  if (!defaultQueueTypes.some((type) => type === defaultQueueType))
    return `the default queue type is not one of ${defaultQueueTypes.join(', ')}`
  if (JSON.stringify(value).length <= VIRTUAL_HOST_METADATA_CHARS_MAX) return undefined
  return `the metadata of the virtual host has more than ${VIRTUAL_HOST_METADATA_CHARS_MAX} characters`
}

export function areUserMetadataChanges(value: unknown): value is UserMetadataChanges {
  return isMap(value) && Object.values(value).every((each) => each === null || typeof each === 'string')
}

export function changedUserMetadata(current: UserMetadata | undefined, changes: UserMetadataChanges): UserMetadata {
  const entries = Object.entries({ ...current, ...changes })
  return Object.fromEntries(entries.filter((entry): entry is [string, string] => entry[1] !== null))
}

/** Returns the size that counts toward `USER_METADATA_CHARS_MAX`. Empty metadata has the size 0. */
export function userMetadataChars(metadata: UserMetadata = {}): number {
  return JSON.stringify(metadata).length - '{}'.length
}

function isMap(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value) && !ArrayBuffer.isView(value)
}
