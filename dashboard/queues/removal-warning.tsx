/** Says which messages the typed settings would remove from a queue, before they are submitted. */
import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import type { QueueChanges } from '../../client/browser.ts'
import type { QueueFigures } from '../../wire/model/queue-stats.ts'
import { count, counted, exactBytes, exactDuration } from '../format.ts'

type Typed = Pick<QueueChanges, 'expiresMs' | 'ttlMs' | 'maxLength' | 'maxBytes' | 'overflow'>

interface RemovalWarningProps {
  readonly queue: QueueFigures
  readonly settingsIn: (values: FormData) => Typed
  /** The fields of the settings. */
  readonly children: ComponentChildren
}

export function RemovalWarning({ queue, settingsIn, children }: RemovalWarningProps) {
  const [warnings, setWarnings] = useState<readonly string[]>([])
  const check = (fields: HTMLElement) =>
    setWarnings(warningsOf(queue, settingsIn(new FormData(fields.closest('form')!))))
  return (
    <div onInput={(event) => check(event.currentTarget)}>
      {children}
      {warnings.length > 0 && <p class="notice bad removal-warning">{warnings.join(' ')}</p>}
    </div>
  )
}

function warningsOf(queue: QueueFigures, typed: Typed): string[] {
  const { ready, delayed, unsettled } = queue
  const { expiresMs, ttlMs, maxBytes, maxLength = queue.maxLength, overflow = queue.overflow } = typed
  const isNew = (name: keyof Typed) => typed[name] !== undefined && typed[name] !== queue[name]
  const drops = overflow === 'drop-oldest' && ready > 0
  return [
    isNew('expiresMs') &&
      `After ${exactDuration(expiresMs!)} without use, the queue is deleted with its ${counted(ready + delayed + unsettled, 'message')}, and leaves no dead letters.`,
    isNew('ttlMs') &&
      ready > 0 &&
      `The TTL of ${exactDuration(ttlMs!)} also applies to the ${counted(ready, 'ready message')}.`,
    drops &&
      ready > (maxLength ?? ready) &&
      `This drops ${count(ready - maxLength!)} of ${counted(ready, 'message')} now.`,
    drops && isNew('maxBytes') && `This drops the oldest messages beyond ${exactBytes(maxBytes!)} now.`,
  ].filter((each) => each !== false)
}
