/** Warns in the dialog of a deletion if the queue or stream is in use. */
import { useMay } from '../permissions.ts'
import { SECOND, usePoll } from '../poll.ts'
import { useClient } from '../session.ts'

export function UseWarning({ name }: { readonly name: string }) {
  const { admin } = useClient()
  const mayAsk = useMay()('observe')
  const use = usePoll(async () => (mayAsk ? await admin.useOf(name) : undefined), 2 * SECOND).value
  return use === undefined ? null : (
    <p>
      <strong>In use:</strong> {use}.
    </p>
  )
}
