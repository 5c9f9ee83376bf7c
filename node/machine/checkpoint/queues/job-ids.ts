/** The dedup ids that unique and debounced jobs hold, in a checkpoint. */
import { flowJobStates } from '../../../../wire/model/flow.ts'
import type { MessageHandle } from '../../../../wire/model/queued-message.ts'
import { JobIds } from '../../state/dedup/job-ids.ts'
import { queueIdOf } from '../../state/dedup/key.ts'
import { integer, oneOf, queueById, text } from '../columns.ts'
import { CheckpointFormatError, ensure } from '../format.ts'
import { flatMap, map } from '../snapshot-steps.ts'
import { type Sections, table } from '../table.ts'

export const jobIdSections = {
  jobIds: table({
    columns: {
      queue: queueById,
      name: text,
      session: integer,
      sequence: integer,
      user: text,
      index: integer,
      position: integer,
      state: oneOf(flowJobStates, 'state of a job'),
      /** The location of the job's message in its queue, as JSON. Empty unless debouncing can still replace the job. */
      handle: text,
    },
    rows: ({ state }) =>
      flatMap(state.queues.values(), (queue) =>
        map(queue.jobIds ?? [], ({ name, session, sequence, user, index, position, state, handle }) => {
          return { queue, name, session, sequence, user, index, position, state, handle: JSON.stringify(handle) ?? '' }
        }),
      ),
    restore({ queue, name, session, sequence, user, index, position, state: is, handle }, { state, queues }) {
      ensure(state.rules.hasJobIds, 'a job holds a dedup id before machine version 7')
      queue.jobIds ??= new JobIds(queue, state.dedup.accounts)
      // If a Redis worker has moved the job to a processing list, its original queue may no longer exist.
      const sentTo = queues.get(queueIdOf(name)) ?? { jobIds: undefined as JobIds | undefined }
      sentTo.jobIds ??= new JobIds(sentTo, state.dedup.accounts)
      const origin = sentTo === queue ? undefined : sentTo.jobIds
      queue.jobIds.add({
        name,
        session,
        sequence,
        user,
        index,
        position,
        state: is,
        handle: readHandle(handle),
        origin,
      })
    },
  }),
} satisfies Sections

function readHandle(json: string): MessageHandle | undefined {
  try {
    return json === '' ? undefined : (JSON.parse(json) as MessageHandle)
  } catch {
    throw new CheckpointFormatError('the handle of a debounced job is not JSON')
  }
}
