/** Short messages to the user. */
import type { ComponentChildren } from 'preact'

export function Failure({ error }: { readonly error: Error | undefined }) {
  if (error === undefined) return null
  return (
    <p class="notice bad" role="alert">
      {error.message}
    </p>
  )
}

export function Alerts({ alarms }: { readonly alarms: readonly string[] }) {
  if (alarms.length === 0) return null
  return (
    <ul class="notice bad" role="alert">
      {alarms.map((alarm) => (
        <li key={alarm}>{alarm}</li>
      ))}
    </ul>
  )
}

/** The placeholder for an empty list. */
export function Nothing({ children }: { readonly children: ComponentChildren }) {
  return <p class="nothing">{children}</p>
}
