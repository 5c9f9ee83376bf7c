/** Short labels beside a name, each with a tooltip. */

export interface Badge {
  readonly text: string
  readonly title: string
  readonly isWarning?: boolean
}

export function BadgeList({ badges }: { readonly badges: readonly Badge[] }) {
  return (
    <span class="badges">
      {badges.map(({ text, title, isWarning }) => (
        <span key={text} class={`badge ${isWarning ? 'warning' : ''}`} title={title}>
          {text}
        </span>
      ))}
    </span>
  )
}
