/** The form fields for the permissions (`rights`) of a user. */
import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import type { UserRights } from '../../client/browser.ts'
import { patternWarnings } from '../../wire/model/permissions/warnings.ts'

type Permission = keyof UserRights

const plain: Partial<Record<Permission, string>> = {
  admin: 'change members and users, and take backups. An admin can grant itself every other permission.',
  manage: 'delete, purge and pause all queues, and override their settings.',
  policymaker: 'set the policies of the virtual hosts that the user may fully configure.',
  observe: 'see the status and all stats, but no messages.',
}

const patterns: Partial<Record<Permission, string>> = {
  publish: 'topics to publish on, and to send requests on',
  subscribe: 'topics to subscribe to, and to bind queues to',
  respond: 'topics to answer requests on',
  read: 'queues, streams, groups and keys to consume and read',
  write: 'queues, streams, exchanges and keys to send and append to',
  configure: 'queues, streams and exchanges to create, change, bind, purge and delete',
  queues: 'the three above together, but without deleting',
}

export function PermissionFields({ rights }: { readonly rights: UserRights }) {
  return (
    <fieldset>
      <legend>Permissions</legend>
      {Object.entries(plain).map(([permission, text]) => (
        <label key={permission} class="choice">
          <input type="checkbox" name={permission} defaultChecked={rights[permission as Permission] === true} />
          <span>
            <b>{permission}</b> <span class="quiet">{text}</span>
          </span>
        </label>
      ))}
      <p class="quiet">
        Separate several names with spaces. <code>*</code> stands for one word, <code>#</code> for any number, and{' '}
        <code>shop-*</code> for every name with that prefix. After the first word, <code>{'{{user}}'}</code> stands for
        the user's name, and a word such as <code>{'{{sub}}'}</code> for that claim of the token or certificate. In{' '}
        <b>read</b>, <code>{'#key:carts/{{sub}}'}</code> allows only the matching keys of the stream or store{' '}
        <code>carts</code>.
      </p>
      {Object.entries(patterns).map(([permission, text]) => (
        <PatternField key={permission} name={permission} value={rights[permission as Permission]}>
          <span>
            <b>{permission}</b> <span class="quiet">{text}</span>
          </span>
        </PatternField>
      ))}
    </fieldset>
  )
}

interface PatternFieldProps {
  readonly name: string
  readonly value: UserRights[Permission]
  /** The label of the input field. */
  readonly children: ComponentChildren
}

/** An input field for a list of patterns, separated by spaces. `patternsFrom` reads its value. */
export function PatternField({ name, value, children }: PatternFieldProps) {
  const [warnings, setWarnings] = useState<string[]>([])
  return (
    <label>
      {children}
      <input
        name={name}
        placeholder="none"
        autocomplete="off"
        autocapitalize="none"
        spellcheck={false}
        defaultValue={textOf(value)}
        onInput={({ currentTarget }) =>
          setWarnings(patternWarnings({ rights: { read: patternsIn(currentTarget.value) } }))
        }
      />
      {warnings.length > 0 && <span role="status">Warning: {warnings[0]}.</span>}
    </label>
  )
}

/** A comma beside a space or at an end is a separator. Any other one stays, since names may have commas. */
function patternsIn(text: string): string[] {
  return text.match(/[^\s,](?:\S*[^\s,])?/g) ?? []
}

/** A field that was not edited keeps its `former` patterns, even one that ends with a comma. */
export function patternsFrom(values: FormData, name: string, former: UserRights[Permission]): readonly string[] {
  const text = String(values.get(name))
  return typeof former === 'object' && text === textOf(former) ? former : patternsIn(text)
}

/** Returns only the changed permissions, so that concurrent changes of the others are not overwritten. */
export function changedPermissions(values: FormData, former: UserRights = {}): UserRights {
  const plainOnes = Object.keys(plain).map((permission) => [permission, values.has(permission)] as const)
  const lists = Object.keys(patterns).map(
    (permission) => [permission, patternsFrom(values, permission, former[permission as Permission])] as const,
  )
  const changed = [...plainOnes, ...lists].filter(
    ([permission, value]) => textOf(value) !== textOf(former[permission as Permission]),
  )
  return Object.fromEntries(changed)
}

/** Formats a permission. Returns '' if it is not granted. */
export function textOf(value: UserRights[Permission]): string {
  return typeof value === 'object' ? value.join(' ') : value === true ? 'yes' : ''
}
