/** One row of a list of names and values (`<dl class="details">`). */
import type { ComponentChildren } from 'preact'

/** Renders a label with its value, or nothing if there is no value. */
export function Detail({ label, children }: { readonly label: string; readonly children: ComponentChildren }) {
  if (children === undefined || children === false) return null
  return (
    <div>
      <dt>{label}</dt>
      <dd>{children}</dd>
    </div>
  )
}
