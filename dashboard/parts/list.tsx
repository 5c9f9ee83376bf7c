/** Lists with a search, sortable columns and pages. The node searches, sorts and pages, so a list may have any length. */
import type { ComponentChildren } from 'preact'
import { count } from '../format.ts'
import { changeParams, linkTo, type Route } from '../route.ts'

const PAGE_ROWS = 50

/** Reads the search, sort order and page from the URL. */
export function listOptions<Sort extends string>({ params }: Route, sorts: readonly Sort[]) {
  const sort = sorts.find((each) => each === params.get('sort')) ?? sorts[0]!
  const offset = Math.max(0, Math.floor(Number(params.get('offset')) || 0))
  const search = params.get('search') ?? ''
  return { search, sort, descending: params.get('descending') === 'true', offset, limit: PAGE_ROWS }
}

export function Search({ route, label }: { readonly route: Route; readonly label: string }) {
  return (
    <input
      type="search"
      placeholder={label}
      aria-label={label}
      value={route.params.get('search') ?? ''}
      onInput={({ currentTarget }) => changeParams(route, { search: currentTarget.value, offset: 0 })}
    />
  )
}

export interface Column {
  readonly label: string
  /** Without it the column does not sort. */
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
  return (
    <div class="scroll">
      <table class="list">
        <thead>
          <tr>
            {columns.map((column) => (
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
            ))}
          </tr>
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
  const search = params.get('search') ?? ''
  return linkTo(page, name, { search, sort: column.sort, descending: isDescending })
}

export function Pager({
  route,
  offset,
  total,
}: {
  readonly route: Route
  readonly offset: number
  readonly total: number
}) {
  if (total <= PAGE_ROWS && offset === 0) return null
  const to = (first: number) => linkTo(route.page, route.name, { ...Object.fromEntries(route.params), offset: first })
  const last = Math.min(offset + PAGE_ROWS, total)
  return (
    <nav class="pager" aria-label="Pages">
      {offset > 0 ? (
        <a href={to(Math.max(0, offset - PAGE_ROWS))}>← Previous</a>
      ) : (
        <span class="quiet">← Previous</span>
      )}
      <span>
        {count(Math.min(offset + 1, total))}–{count(last)} of {count(total)}
      </span>
      {last < total ? <a href={to(last)}>Next →</a> : <span class="quiet">Next →</span>}
    </nav>
  )
}
