/**
 * Keeps users' text from reordering what stands around it. Names, keys, bodies and errors appear on every page, often
 * within a sentence. So this module changes the text of all elements, and no page has to remember it.
 */
import { type ComponentChildren, Fragment, options, type VNode } from 'preact'

/** The Unicode blocks of the scripts that are written from right to left, without the Arabic letter mark. */
const RTL = String.raw`[\u0590-\u061b\u061d-\u08ff\ufb1d-\ufdff\ufe70-\ufefc\u{10800}-\u{10fff}\u{1e800}-\u{1efff}]`

/**
 * Matches a direction mark, or a right-to-left phrase. A phrase ends before other letters, and before the quotes and
 * separators that the dashboard puts between two texts.
 */
const DIRECTIONAL = new RegExp(String.raw`(\p{Bidi_Control})|${RTL}(?:[\d .!?_\-]{0,32}${RTL})*`, 'gu')

/** The elements whose text is left unchanged: `bdi` is already isolated, and the others allow no child elements. */
const EXCEPT: readonly unknown[] = ['bdi', 'option', 'textarea']

export function isolateTextDirection(): void {
  const next = options.vnode
  options.vnode = (vnode: VNode) => {
    const { type, props } = vnode
    const showsChildren = type === Fragment || (typeof type === 'string' && !EXCEPT.includes(type))
    if (showsChildren && props.children !== undefined) props.children = isolated(props.children)
    next?.(vnode)
  }
}

/** Shows each direction mark as its code, and puts each right-to-left phrase into an element of its own. */
function isolated(children: ComponentChildren): ComponentChildren {
  if (Array.isArray(children)) return children.map(isolated)
  if (typeof children !== 'string') return children
  const parts: ComponentChildren[] = []
  let end = 0
  for (const { 0: text, 1: mark, index } of children.matchAll(DIRECTIONAL)) {
    const code = mark && `U+${mark.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')}`
    parts.push(
      children.slice(end, index),
      <bdi class={mark && 'direction-mark'} data-code={code}>
        {text}
      </bdi>,
    )
    end = index + text.length
  }
  return end === 0 ? children : [...parts, children.slice(end)]
}
