/** Lists with a search, sortable columns and pages. The node searches, sorts and pages, so a list may have any length. */
import { type ComponentChildren, toChildArray } from 'preact'
import { count } from '../format.ts'
import { changeParams, linkTo, type Params, type Route } from '../route.ts'

const PAGE_ROWS = 50

/** Reads the search, sort order and page from the URL. */
export function listOptions<Sort extends string>({ params }: Route, sorts: readonly Sort[]) {
  const sort = sorts.find((each) => each === params.get('sort')) ?? sorts[0]!
  const offset = offsetOf(params, 'offset')
  const search = params.get('search') ?? ''
  return { search, sort, descending: params.get('descending') === 'true', offset, limit: PAGE_ROWS }
}

export function offsetOf(params: Route['params'], parameter: string): number {
  return Math.max(0, Math.floor(Number(params.get(parameter)) || 0))
}

interface SearchProps {
  readonly route: Route
  readonly label: string
  /** The parameters that lead back to the list's first page. */
  readonly firstPage?: Params
}

export function Search({ route, label, firstPage = { offset: 0 } }: SearchProps) {
  return (
    <input
      type="search"
      placeholder={label}
      aria-label={label}
      value={route.params.get('search') ?? ''}
      onInput={({ currentTarget }) => changeParams(route, { ...firstPage, search: currentTarget.value })}
    />
  )
}

export interface Column {
  readonly label: string
  /** The sort key of the column. Without it the list cannot be sorted by this column. */
  readonly sort?: string
  /** Numbers are right-aligned, and sort in descending order first. */
  readonly isNumber?: boolean
  /** The column is hidden on narrow screens. */
  readonly isMinor?: boolean
  readonly title?: string
}

interface ListProps {
  readonly route: Route
  readonly columns: readonly Column[]
  readonly sort: string
  readonly descending: boolean
  readonly children: ComponentChildren
}

export function List({ route, columns, sort, descending, children }: ListProps) {
  const heading = (column: Column) => (
    <th
      key={column.label}
      class={classOf(column)}
      title={column.title}
      aria-sort={column.sort !== sort ? undefined : descending ? 'descending' : 'ascending'}
    >
      {column.sort === undefined ? (
        column.label
      ) : (
        <a href={sortLink(route, column, sort, descending)}>{column.label}</a>
      )}
    </th>
  )
  return <Rows headings={columns.map(heading)}>{children}</Rows>
}

export function Table({ columns, children }: Pick<ListProps, 'columns' | 'children'>) {
  const heading = (column: Column) => (
    <th key={column.label} class={classOf(column)} title={column.title}>
      {column.label}
    </th>
  )
  return <Rows headings={columns.map(heading)}>{children}</Rows>
}

/** Renders the headings and rows of a table, or nothing if there are no rows. */
function Rows({ headings, children }: { readonly headings: ComponentChildren; readonly children: ComponentChildren }) {
  if (toChildArray(children).length === 0) return null
  return (
    <div class="scroll">
      <table class="list">
        <thead>
          <tr>{headings}</tr>
        </thead>
        <tbody>{children}</tbody>
      </table>
    </div>
  )
}

function classOf({ isNumber = false, isMinor = false }: Pick<Column, 'isNumber' | 'isMinor'>): string {
  return `${isNumber ? 'number' : ''} ${isMinor ? 'minor' : ''}`.trim()
}

function sortLink({ page, name, params }: Route, column: Column, sort: string, descending: boolean): string {
  const isDescending = column.sort === sort ? !descending : column.isNumber === true
  return linkTo(page, name, { ...Object.fromEntries(params), offset: 0, sort: column.sort, descending: isDescending })
}

export function Pager({
  route,
  offset,
  total,
  parameter = 'offset',
}: {
  readonly route: Route
  readonly offset: number
  readonly total: number
  /** The URL's parameter that holds the offset. */
  readonly parameter?: string
}) {
  if (total <= PAGE_ROWS && offset === 0) return null
  const to = (first: number) =>
    linkTo(route.page, route.name, { ...Object.fromEntries(route.params), [parameter]: first })
  const last = Math.min(offset + PAGE_ROWS, total)
  return (
    <nav class="pager" aria-label="Pages">
      <PageLink href={offset > 0 ? to(Math.max(0, offset - PAGE_ROWS)) : undefined}>← Previous</PageLink>
      <span>
        {count(Math.min(offset + 1, total))}–{count(last)} of {count(total)}
      </span>
      <PageLink href={last < total ? to(last) : undefined}>Next →</PageLink>
    </nav>
  )
}

const PAGES_REMEMBERED_MAX = 1_000
/**
 * Maps the URL of a list's page to the URL of the page before it. The link back needs this, because a cursor only leads
 * forward.
 */
const previousPages = new Map<string, string>()

interface CursorPagerProps {
  readonly route: Route
  readonly next: string | undefined
  readonly label?: string
}

/** Pages through a list by the URL's parameter `after`. `next` is its value for the next page, if there is one. */
export function CursorPager({ route, next, label = 'Pages of messages' }: CursorPagerProps) {
  const after = route.params.get('after') ?? undefined
  if (after === undefined && next === undefined) return null
  const to = (cursor?: string) => linkTo(route.page, route.name, { ...Object.fromEntries(route.params), after: cursor })
  if (next !== undefined) {
    previousPages.set(to(next), to(after))
    if (previousPages.size > PAGES_REMEMBERED_MAX) previousPages.delete(previousPages.keys().next().value!)
  }
  return (
    <nav class="pager" aria-label={label}>
      <PageLink href={after && to()}>First</PageLink>
      <PageLink href={previousPages.get(to(after))}>← Previous</PageLink>
      <PageLink href={next && to(next)}>Next →</PageLink>
    </nav>
  )
}

export function PageLink({
  href,
  children,
}: {
  readonly href: string | undefined
  readonly children: ComponentChildren
}) {
  return href === undefined ? <span class="quiet">{children}</span> : <a href={href}>{children}</a>
}
