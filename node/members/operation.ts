/**
 * What an operator may ask of the membership, and the answers (membership-operations.ts). The package's public types
 * reach this file, so it must import nothing that needs the types of `ws`.
 */

export type MembershipOperation = Command & { readonly timeoutMs: number }

type Command =
  /**
   * Adds a learner. With `promote` it becomes a voter as soon as it has caught up. If the node at `url` is a member, its
   * address is changed instead.
   */
  | { readonly what: 'add'; readonly id: string; readonly url?: string | undefined; readonly promote: boolean }
  | { readonly what: 'promote'; readonly id: string }
  /** Removes a member. With `acceptLoss`, it is removed even while another member is missing pages of a stream. */
  | { readonly what: 'remove'; readonly id: string; readonly acceptLoss?: boolean }
  /**
   * Upgrades to the newest machine version of the leader's release, without the usual wait of an hour. It fails unless
   * all members are reachable and allow that version.
   */
  | { readonly what: 'upgrade' }
  /** Transfers leadership to the node with that id, or to the most up-to-date one. */
  | { readonly what: 'transfer'; readonly to: string | undefined }

export type OperationAnswer =
  /** The operation has succeeded. The ids are those of the members and the leader after it. */
  | {
      readonly done: true
      readonly voters: readonly string[]
      readonly learners: readonly string[]
      readonly leader: string | undefined
    }
  /** Nothing was done, because this node is not the leader. The caller should ask `leader`. */
  | { readonly done: false; readonly leader: string | undefined }
