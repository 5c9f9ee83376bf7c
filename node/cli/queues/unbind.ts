/** Removes a binding for `meshmq queue unbind` and `meshmq stream unbind`. */
import type { Queue, Stream } from '../../../client/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import { printNote } from '../io/output.ts'

/** Succeeds without such a binding, so that scripts can repeat it, but says so, since the pattern may be mistyped. */
export async function unbind(target: Queue | Stream, pattern: string): Promise<void> {
  const wasBound = await target.stats({ consistent: true }).then(
    ({ bindings }) => bindings.includes(pattern),
    // A user may be allowed to unbind, but not to see the bindings.
    (error: unknown) => !(error instanceof MeshError && error.code === 'NotFound'),
  )
  await target.unbind(pattern)
  if (!wasBound) printNote(`nothing has changed: '${target.name}' has no binding '${pattern}'`)
}
