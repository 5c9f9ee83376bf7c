/** The headers of a message, as a list of names and values. */
import { Detail } from '../parts/details.tsx'
import { valueText } from './body-text.ts'

export function HeaderList({ headers }: { readonly headers: Readonly<Record<string, unknown>> }) {
  return (
    <dl class="details">
      {Object.entries(headers).map(([name, value]) => (
        <Detail key={name} label={name}>
          {valueText(value)}
        </Detail>
      ))}
    </dl>
  )
}
