/** The inputs for the rights of a user, and how they are read. */
import type { UserRights } from '../../client/browser.ts'

type Right = keyof UserRights

const plain: Partial<Record<Right, string>> = {
  admin: 'change members and users, and take backups. An admin can get every other right.',
  manage: 'delete, purge and pause all queues, and override their settings.',
  observe: 'see the status and the figures of everything, but no messages.',
}

const patterns: Partial<Record<Right, string>> = {
  publish: 'topics to publish on, and to send requests on',
  subscribe: 'topics to subscribe to, and to bind queues to',
  respond: 'topics to answer requests on',
  queues: 'queues to declare, fill, consume, read and purge',
}

export function RightFields({ rights }: { readonly rights: UserRights }) {
  return (
    <fieldset>
      <legend>Rights</legend>
      {Object.entries(plain).map(([right, text]) => (
        <label key={right} class="choice">
          <input type="checkbox" name={right} defaultChecked={rights[right as Right] === true} />
          <span>
            <b>{right}</b> <span class="quiet">{text}</span>
          </span>
        </label>
      ))}
      <p class="quiet">
        Write spaces between several names. <code>*</code> stands for one word, <code>#</code> for any number.
      </p>
      {Object.entries(patterns).map(([right, text]) => (
        <label key={right}>
          <span>
            <b>{right}</b> <span class="quiet">{text}</span>
          </span>
          <input
            name={right}
            placeholder="none"
            autocomplete="off"
            autocapitalize="none"
            spellcheck={false}
            defaultValue={textOf(rights[right as Right])}
          />
        </label>
      ))}
    </fieldset>
  )
}

/** The rights that differ from the former ones. So what somebody else has changed meanwhile stays. */
export function changedRights(values: FormData, former: UserRights = {}): UserRights {
  const plainOnes = Object.keys(plain).map((right) => [right, values.has(right)] as const)
  const lists = Object.keys(patterns).map((right) => {
    const text = String(values.get(right)).trim()
    return [right, text === '' ? [] : text.split(/\s+/)] as const
  })
  const changed = [...plainOnes, ...lists].filter(([right, value]) => textOf(value) !== textOf(former[right as Right]))
  return Object.fromEntries(changed)
}

/** Without a right the text is empty. */
export function textOf(value: UserRights[Right]): string {
  return typeof value === 'object' ? value.join(' ') : value === true ? 'yes' : ''
}
