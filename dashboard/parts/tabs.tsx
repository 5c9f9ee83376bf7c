/** Tabs within a page. They are links, so the URL holds the selected tab. */
import { count } from '../format.ts'
import { linkTo, type Route } from '../route.ts'

export interface Tab {
  readonly id: string
  readonly label: string
  readonly count?: number | undefined
  /** Whether the tab's count is highlighted as a warning when it is above 0. */
  readonly isWarning?: boolean
}

/** The tab that the URL names, or else the first one. */
export function openTab<T extends Tab>({ params }: Route, tabs: readonly T[]): T {
  return tabs.find(({ id }) => id === params.get('tab')) ?? tabs[0]!
}

export function Tabs({ route, tabs }: { readonly route: Route; readonly tabs: readonly Tab[] }) {
  const open = openTab(route, tabs)
  return (
    <nav class="tabs" aria-label="Tabs">
      {tabs.map((tab) => (
        <a key={tab.id} href={linkTo(route.page, route.name, { tab: tab.id })} aria-current={tab === open || undefined}>
          {tab.label}{' '}
          {tab.count !== undefined && (
            <span class={`badge ${tab.isWarning && tab.count > 0 ? 'warning' : ''}`}>{count(tab.count)}</span>
          )}
        </a>
      ))}
    </nav>
  )
}
