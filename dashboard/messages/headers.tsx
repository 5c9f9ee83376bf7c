/** The headers of a message, as a list of names and values. */
import { Detail } from '../parts/details.tsx'
import { valueText } from './body-text.ts'

export function HeaderList({ headers }: { readonly headers: readonly (readonly [string, unknown])[] }) {
  return (
    <dl class="details">
      {headers.map(([name, value], i) => (
        <Detail key={i} label={name}>
          {valueText(value)}
        </Detail>
      ))}
    </dl>
  )
}
