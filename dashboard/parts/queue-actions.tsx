/** The operator's actions on a queue: pause, resume, move and purge. */
import type { QueueStats } from '../../client/browser.ts'
import { counted } from '../format.ts'
import { useClient } from '../session.ts'
import { Action } from './action.tsx'

interface QueueActionsProps {
  readonly queue: QueueStats
  readonly refresh: () => void
}

export function QueueActions({ queue: stats, refresh }: QueueActionsProps) {
  const { queue: name, ready, delayed } = stats
  const queue = useClient().queue(name)
  const resume = async () => {
    await queue.resume()
    refresh()
    return 'The queue is resumed.'
  }
  const pause = async () => {
    await queue.pause()
    refresh()
    return 'The queue is paused.'
  }
  const move = async (values: FormData) => {
    const to = String(values.get('to'))
    const moved = await queue.move({ to })
    refresh()
    return `${counted(moved, 'message')} moved to ${to}.`
  }
  const purge = async () => {
    const purged = await queue.purge()
    refresh()
    return `${counted(purged.ready + purged.delayed, 'message')} deleted.`
  }
  return (
    <p class="buttons">
      {stats.paused ? (
        <Action label="Resume" question="The queue delivers messages again." run={resume} />
      ) : (
        <Action
          label="Pause"
          question="The queue delivers no messages until it is resumed. It still accepts new ones."
          run={pause}
        />
      )}
      <Action
        label="Move messages"
        question={`Moves ${counted(ready, 'ready message')} of ${name} to the end of another queue.`}
        fields={
          <label>
            Queue to move to
            <input name="to" required />
          </label>
        }
        run={move}
      />
      <Action
        label="Purge"
        isDangerous
        question={`Permanently deletes ${counted(ready + delayed, 'message')} in ${name}. Messages in flight stay.`}
        run={purge}
      />
    </p>
  )
}
