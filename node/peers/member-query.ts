/** The queries that members send each other: those about connections and resources, and the one about readers. */
import type * as management from '../../wire/model/management/member.ts'

export type MemberQuery =
  | management.MemberQuery
  /** Asks which of these streams the member's clients follow without a group. Since machine version 10. */
  | { readonly kind: 'followed'; readonly streams: readonly number[] }

export interface MemberAnswers extends management.MemberAnswers {
  readonly followed: readonly number[]
}
