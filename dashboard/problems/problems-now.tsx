/** The first section of the overview: what is wrong now, with a link for each problem. */
import { STALLED_MS } from '../../wire/model/management/problems.ts'
import { duration } from '../format.ts'
import { Failure } from '../parts/notice.tsx'
import { useMay } from '../permissions.ts'
import { SECOND, usePoll } from '../poll.ts'
import { changeParams, type Route } from '../route.ts'
import { useClient } from '../session.ts'
import { describeProblems, omittedText } from './problem-text.ts'

/** The number of rows that are shown for each kind of problem, at first and after a click on *Show more*. */
const FEW_ROWS = 5
const MANY_ROWS = 500
const THRESHOLDS_MS = [10 * SECOND, STALLED_MS, 900 * SECOND, 3_600 * SECOND]

export function ProblemsNow({ route }: { readonly route: Route }) {
  const { admin } = useClient()
  const may = useMay()
  const chosen = route.params.get('stalledMs') ?? ''
  const stalledMs = /^\d{1,12}$/.test(chosen) ? Number(chosen) : STALLED_MS
  const showsMore = route.params.has('more')
  const options = { stalledMs, limit: showsMore ? MANY_ROWS : FEW_ROWS }
  const { value, error } = usePoll(() => admin.problems(options), 5 * SECOND, JSON.stringify(options))
  const [rows, omitted] = value === undefined ? [] : [describeProblems(value, may), omittedText(value)]
  const isEarly = value !== undefined && value.watchedMs < stalledMs
  return (
    <section class="problems" aria-label="Problems">
      <div class="title">
        <h2>What is wrong now?</h2>
        <select
          aria-label="Time without progress"
          value={stalledMs}
          onChange={({ currentTarget }) => changeParams(route, { stalledMs: currentTarget.value })}
        >
          {[...new Set([...THRESHOLDS_MS, stalledMs])].map((ms) => (
            <option key={ms} value={ms}>
              Stalled after {duration(ms)}
            </option>
          ))}
        </select>
      </div>
      <Failure error={error} />
      <ul>
        {rows?.map(({ badge, isMild, name, href, text }, i) => (
          <li key={i}>
            <span class={isMild ? 'badge' : 'badge warning'}>{badge}</span>
            {href === undefined ? <span>{name}</span> : <a href={href}>{name}</a>}
            <span>{text}</span>
          </li>
        ))}
      </ul>
      {rows?.length === 0 && error === undefined && (
        <p class="quiet">No problem was found in queues, groups, services, limits or schedules.</p>
      )}
      {isEarly && (
        <p class="quiet">
          This node has run for less than {duration(stalledMs)}, so it cannot tell yet what is stalled.
        </p>
      )}
      {(omitted || showsMore) && (
        <p class="quiet">
          {omitted && `Not shown: ${omitted}. `}
          <button type="button" onClick={() => changeParams(route, { more: !showsMore })}>
            {showsMore ? 'Show fewer' : 'Show more'}
          </button>
        </p>
      )}
    </section>
  )
}
