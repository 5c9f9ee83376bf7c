/** The operator's actions on one message: retry, promote and remove. */
import type { ListedMessage } from '../../client/browser.ts'
import { Action, refuseIf } from '../parts/action.tsx'
import { useMay } from '../permissions.ts'
import { useClient } from '../session.ts'

interface MessageActionsProps {
  readonly queue: string
  readonly message: Pick<ListedMessage, 'id' | 'state' | 'isDeadLetter' | 'deadLetters'>
  readonly onEnd?: (hasChanged: boolean) => void
}

/** The queue that a dead letter came from. Undefined for other messages. */
export function originOf({ isDeadLetter, deadLetters }: Pick<ListedMessage, 'isDeadLetter' | 'deadLetters'>) {
  return isDeadLetter ? deadLetters[0]?.queue : undefined
}

export function MessageActions({ queue: name, message, onEnd }: MessageActionsProps) {
  const queue = useClient().queue(name)
  const may = useMay()
  const { id, state } = message
  // A queue can hold dead letters with the same id from several queues. Their origins tell them apart.
  const origin = originOf(message)
  const isParent = state === 'blocked' || message.deadLetters.some(({ child }) => child !== undefined)
  // `missed` is the reason if the message has left its state since the page showed it.
  const report = async (call: Promise<boolean | number>, done: string, missed: string) => {
    const wasThere = await call
    onEnd?.(Boolean(wasThere))
    refuseIf(!wasThere, missed)
    return done
  }
  return (
    <>
      {origin !== undefined && state === 'ready' && may('write', origin) && (
        <Action
          label="Retry"
          question={`Moves the message ${id} back to the end of the queue ${origin}.${isParent ? ' It fails again if a child is still failed: Resume flow retries them together.' : ''}`}
          run={() =>
            report(
              queue.redrive({ ids: [id], origin }),
              `The message is back in ${origin}.`,
              `the message is no longer in ${name}, or the queue ${origin} does not exist`,
            )
          }
        />
      )}
      {state === 'delayed' && may('configure', name) && (
        <Action
          label="Promote"
          question={`The message ${id} becomes due now.`}
          run={() => report(queue.promote(id), 'The message is due.', 'the message is no longer delayed')}
        />
      )}
      {(may('configure', name) || (origin !== undefined && may('configure', origin))) && (
        <Action
          label="Remove"
          isDangerous
          question={`Permanently deletes the message ${id} from ${name}.${state === 'in-flight' ? ' Its handler is told to stop.' : ''}${isParent ? ' Its waiting descendants are deleted too, and running ones are not retried.' : ''}`}
          run={() =>
            report(queue.remove(id, { origin }), 'The message is removed.', `the message is no longer in ${name}`)
          }
        />
      )}
    </>
  )
}
