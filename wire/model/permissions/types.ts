/** The permissions that a user can have: their names, and the types that hold them. */

/** The permissions that take patterns, each with the kind of name that its patterns match. */
export const patternPermissions = {
  /** Allows publishing and sending requests on matching topics. */
  publish: 'topic',
  /** Allows binding queues to matching topics. */
  subscribe: 'topic',
  /** Allows responding to requests on matching topics. */
  respond: 'topic',
  /** Combines the permissions `read`, `write` and `configure`, but does not allow deleting or pausing. */
  queues: 'queue',
  /**
   * Allows consuming, reading and inspecting the queues, streams, stores, groups, keys and exchanges with matching
   * names.
   */
  read: 'queue',
  /** Allows sending, appending and publishing to the objects with matching names. */
  write: 'queue',
  /** Allows creating, changing, binding, purging and deleting the objects with matching names. */
  configure: 'queue',
} as const

/** The fine-grained permissions. Each covers a part of the broader permission `queues`. */
export const finePermissions = ['read', 'write', 'configure'] as const
export type FinePermission = (typeof finePermissions)[number]

/** Boolean permissions, each with the phrase that describes it in errors. */
export const plainPermissions = {
  /** Allows reading the status, the metrics and the stats of all queues and connections. */
  observe: 'to see the status and the figures of the cluster',
  /** Allows purging, deleting and pausing queues, and overriding their settings. Includes `observe`. */
  manage: 'to purge, delete, pause or override queues',
  /** Allows changing the cluster's members and users. Includes `observe`. */
  admin: 'to change members and users',
  /**
   * Allows setting and removing policies in a virtual host, if the user also has `configure` for all names in that
   * virtual host. Since machine version 6.
   */
  policymaker: 'to set the policies of virtual hosts that the user may configure',
} as const

/** A permission that applies to the topics or queues that match its patterns. */
export type PatternRight = keyof typeof patternPermissions
/** A permission that applies to the whole cluster. */
export type PlainRight = keyof typeof plainPermissions
export type Permission = PatternRight | PlainRight

/**
 * The permissions that are granted to a user. Patterns are as in bindings: `*` stands for one word, `#` for any number.
 * A pattern that ends in `*` within a word, such as `shop-*`, matches every name with that prefix. An absent permission
 * is not granted.
 */
export type UserRights = {
  readonly [R in PatternRight]?: readonly string[] | undefined
} & {
  readonly [R in PlainRight]?: boolean | undefined
}

/**
 * Exceptions from the permissions with patterns. A name that matches a denied pattern is denied, even if the permission
 * allows it.
 */
export type DeniedPatterns = { readonly [R in PatternRight]?: readonly string[] | undefined }

/** A user's granted permissions, and the denied patterns that restrict them. */
export interface Permissions {
  /** What the user may do. */
  readonly rights: UserRights
  /** The patterns of names that are denied to the user even if `rights` allows them. */
  readonly denied?: DeniedPatterns
}

export function isPatternPermission(permission: string): permission is PatternRight {
  return Object.hasOwn(patternPermissions, permission)
}

export function isPlainPermission(permission: string): permission is PlainRight {
  return Object.hasOwn(plainPermissions, permission)
}

export function isFinePermission(permission: string): permission is FinePermission {
  return (finePermissions as readonly string[]).includes(permission)
}

/** Serializes permissions in a canonical form, for compare-and-set changes of a user (`ifPermissions`). */
export function permissionsText({ rights, denied = {} }: Permissions): string {
  const lists = Object.keys(patternPermissions) as PatternRight[]
  return JSON.stringify(lists.map((list) => [rights[list] ?? [], denied[list] ?? []]))
}
