/**
 * The code of calls that operators make and most pages do not. A page loads this module at its first such call. So other
 * files may import only the types of what it exports, or bundlers would put that code into a page's first download.
 */
export { Admin } from './admin/admin.ts'
export { purgeDeadLetters } from './queue/purge-dead-letters.ts'
export { move, redrive } from './queue/redrive.ts'
export { resumeFlow } from './queue/resume-flow.ts'
export { readTimeline } from './queue/timeline.ts'
export { Schedules } from './schedule/schedules.ts'
