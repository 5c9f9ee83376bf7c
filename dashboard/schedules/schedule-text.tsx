/** How the rule and the destination of a schedule are shown. */
import type { Schedule } from '../../client/browser.ts'
import { exactDuration } from '../format.ts'
import { linkTo } from '../route.ts'

export function Rule({ schedule: { cron, timeZone = 'UTC', everyMs } }: { readonly schedule: Schedule }) {
  if (cron === undefined) return <>every {exactDuration(everyMs!)}</>
  return (
    <>
      <code>{cron}</code> <span class="quiet">{timeZone}</span>
    </>
  )
}

export function Destination({ schedule: { topic, queue } }: { readonly schedule: Schedule }) {
  if (queue === undefined) return <>Topic {topic}</>
  return (
    <>
      Queue <a href={linkTo('queues', queue)}>{queue}</a>
    </>
  )
}
