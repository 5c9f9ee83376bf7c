/** A point in time, relative to now. Its tooltip has the date. */
import { moment, relative } from '../format.ts'

export function Time({ at }: { readonly at: Date | undefined }) {
  if (at === undefined) return <>–</>
  return (
    <time dateTime={at.toISOString()} title={moment(at)}>
      {relative(at)}
    </time>
  )
}
