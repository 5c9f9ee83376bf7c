/** The actions that add, run, pause, resume and remove schedules. */
import { useState } from 'preact/hooks'
import type { Schedule } from '../../client/browser.ts'
import type { MissedPolicy } from '../../wire/model/schedule.ts'
import { BodyFields, bodyIn, published } from '../messages/publish.tsx'
import { Action, refuseIf } from '../parts/action.tsx'
import {
  DurationField,
  LinesField,
  MoreFields,
  nameIn,
  numberIn,
  pairsIn,
  SelectField,
  TextField,
  textIn,
} from '../parts/fields.tsx'
import { useMay } from '../permissions.ts'
import { linkTo } from '../route.ts'
import { useClient } from '../session.ts'

const rules = [
  ['cron', 'By a cron expression'],
  ['interval', 'At an interval'],
] as const

const destinations = [
  ['queue', 'Queue'],
  ['topic', 'Topic'],
] as const

export const missedLabels: Readonly<Record<MissedPolicy, string>> = {
  last: 'Publish the last one',
  all: 'Publish all of them',
  none: 'Skip them',
}

export function AddSchedule() {
  const client = useClient()
  const may = useMay()
  const add = async (values: FormData) => {
    const id = nameIn(values, 'id')
    const cron = textIn(values, 'cron')
    const rule =
      cron === undefined ? { everyMs: numberIn(values, 'everyMs')! } : { cron, timeZone: textIn(values, 'timeZone') }
    const message = {
      [String(values.get('type'))]: nameIn(values, 'destination'),
      ...bodyIn(values),
      headers: pairsIn(values, 'headers'),
      missed: values.get('missed') as MissedPolicy,
    }
    // `client.schedule` would silently replace an existing schedule with this id.
    refuseIf(await client.getSchedule(id), `the schedule ${id} exists already`)
    await client.schedule(id, rule, message)
    return `The schedule ${id} is added.`
  }
  if (!may('publish') && !may('write')) return null
  return (
    <Action
      label="Add schedule"
      isMain
      question="The cluster publishes the message once for each due time."
      fields={
        <>
          <div class="fields">
            <TextField label="Id" name="id" placeholder="nightly-report" isRequired />
            <RuleFields />
          </div>
          <div class="fields">
            <TextField label="Destination" name="destination" isRequired />
            <SelectField label="Type" name="type" options={destinations} />
          </div>
          <BodyFields />
          <MoreFields label="Headers and options">
            <LinesField label="Headers" name="headers" placeholder="name: value" rows={2} />
            <SelectField label="Runs that were missed" name="missed" options={Object.entries(missedLabels)} />
          </MoreFields>
        </>
      }
      run={add}
    />
  )
}

function RuleFields() {
  const [rule, setRule] = useState('cron')
  const { timeZone } = Intl.DateTimeFormat().resolvedOptions()
  return (
    <>
      <SelectField label="Repeat" name="rule" options={rules} value={rule} onChange={setRule} />
      {rule === 'cron' ? (
        <>
          <TextField label="Cron expression" name="cron" placeholder="0 2 * * *" isRequired />
          <TextField label="Time zone" name="timeZone" placeholder="UTC" value={timeZone} />
        </>
      ) : (
        <DurationField label="Interval" name="everyMs" isRequired />
      )}
    </>
  )
}

export function ScheduleActions({ schedule }: { readonly schedule: Schedule }) {
  const { id, paused, problem } = schedule
  const client = useClient()
  const may = useMay()
  const run = async () => {
    const ack = await client.runSchedule(id)
    return published(ack)
  }
  const toggle = async () => {
    await (paused ? client.resumeSchedule(id) : client.pauseSchedule(id))
    return `The schedule ${id} is ${paused ? 'resumed' : 'paused'}.`
  }
  const aboutResuming =
    problem?.kind === 'orphaned'
      ? `You become the owner of ${id}, and it runs with your permissions.`
      : `${id} runs again. The runs of the pause are not made up for.`
  const remove = async () => {
    const wasThere = await client.unschedule(id)
    if (location.hash === linkTo('schedules', id)) location.hash = linkTo('schedules')
    refuseIf(!wasThere, `the schedule ${id} is already gone`)
    return `The schedule ${id} is removed.`
  }
  if (!may('publish') && !may('write') && !may('manage')) return null
  return (
    <>
      <Action label="Run now" question={`Publishes the message of ${id} once. Its next due time stays.`} run={run} />
      <Action
        label={paused ? 'Resume' : 'Pause'}
        question={paused ? aboutResuming : `${id} does not run until it is resumed.`}
        run={toggle}
      />
      <Action
        label="Remove"
        isDangerous
        question={`Removes the schedule ${id}. Messages that it has published stay in their queues.`}
        run={remove}
      />
    </>
  )
}
