/** The dialog that moves a group. It shows the result of a dry run for the position that is entered. */
import { useState } from 'preact/hooks'
import type { GroupDetails, GroupKind, ReadFrom, SeekResult } from '../../client/browser.ts'
import { count, counted } from '../format.ts'
import { Action } from '../parts/action.tsx'
import { SelectField, textIn } from '../parts/fields.tsx'
import { useMay } from '../permissions.ts'
import { isUnanswered, SECOND, usePoll } from '../poll.ts'
import { useClient } from '../session.ts'

const effects: Readonly<Record<GroupKind, string>> = {
  sdk: 'The group drops the messages that it has fetched, including those in flight and those that wait for a retry.',
  kafka: 'This commits an offset in every partition. The group must have no members.',
  redis: 'Messages in flight stay with their members.',
}

const targets = [
  ['first', 'The oldest message'],
  ['last', 'The last message of each partition'],
  ['new', 'The end: only new messages'],
  ['time', 'A time'],
  ['offset', 'Offsets'],
] as const

type SeekCall = (target: string, text: string, dryRun: boolean) => Promise<SeekResult>

export function Seek({ group }: { readonly group: GroupDetails }) {
  const { admin } = useClient()
  const may = useMay()
  const { kind, stream, group: name } = group
  const mayMove = {
    sdk: may('read', `${stream}.${name}`),
    kafka: may('read group', name),
    // The permission for a Redis group depends on its creator, so the dry run checks it.
    redis: !group.inMemory,
  }
  if (!may('read stream', stream) || !mayMove[kind]) return null
  const seek: SeekCall = async (target, text, dryRun) =>
    await admin.seekGroup(group, positionOf(target, text), { dryRun })
  const run = async (values: FormData) => {
    const result = await seek(textIn(values, 'target')!, textIn(values, 'position') ?? '', false)
    return `The lag has changed ${changeText(result, group)}.`
  }
  return (
    <Action
      label="Seek"
      isDangerous
      question={`Makes ${name} continue at another position of ${stream}. ${effects[kind]}`}
      fields={<SeekFields group={group} seek={seek} />}
      run={run}
    />
  )
}

function SeekFields({ group, seek }: { readonly group: GroupDetails; readonly seek: SeekCall }) {
  const [{ target, text }, setInput] = useState({ target: 'first', text: '' })
  // An SDK group's offsets are not suggested: they lie after its fetched messages, which a seek would then skip.
  const offsets = group.kind === 'sdk' ? [] : group.partitions.map(({ offset = 0, first }) => Math.max(offset, first))
  const key = `${target} ${text}`
  const dryRun = () =>
    seek(target, text, true).then(
      (result) => ({ key, isBad: false, text: `the lag would change ${changeText(result, group)}.` }),
      (error: Error) => (isUnanswered(error) ? Promise.reject(error) : { key, isBad: true, text: error.message }),
    )
  const { value } = usePoll(dryRun, 3 * SECOND, key)
  const { admin } = useClient()
  const { members } = usePoll(() => admin.group(group), 2 * SECOND).value ?? group
  const preview = value?.key === key ? value : undefined
  const input = {
    name: 'position',
    required: true,
    value: text,
    onInput: ({ currentTarget }: { currentTarget: HTMLInputElement }) =>
      setInput({ target, text: currentTarget.value }),
  }
  return (
    <>
      <SelectField
        label="Continue at"
        name="target"
        options={targets}
        value={target}
        onChange={(chosen) => setInput({ target: chosen, text: chosen === 'offset' ? offsets.join(', ') : '' })}
      />
      {target === 'time' && (
        <label>
          Local time at which messages were stored
          <input type="datetime-local" step={1} {...input} />
        </label>
      )}
      {target === 'offset' && (
        <label>
          Offsets, one for each partition
          <input type="text" autocomplete="off" {...input} />
        </label>
      )}
      <p class={preview?.isBad ? 'notice bad' : 'notice'} aria-live="polite">
        Dry run: {preview?.text ?? '…'}
      </p>
      {group.kind === 'kafka' && members > 0 && (
        <p class="notice bad">The group has {counted(members, 'member')}. Stop its consumers before the seek.</p>
      )}
    </>
  )
}

function positionOf(target: string, text: string): ReadFrom {
  if (target === 'time') {
    if (text === '') throw new Error('enter a date and a time')
    return { time: new Date(text) }
  }
  if (target !== 'offset') return target as ReadFrom
  const parts = text.trim().split(/\s*,\s*|\s+/)
  if (!parts.every((part) => /^\d+$/.test(part))) throw new Error('enter whole numbers, separated by commas')
  return { offset: parts.map(Number) }
}

function changeText({ before, after }: SeekResult, { uncommitted }: GroupDetails): string {
  return `${uncommitted === undefined ? `from ${count(before)} ` : ''}to ${counted(after, 'message')}`
}
