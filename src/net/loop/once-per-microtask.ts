/** Many calls of the returned function, such as one for each changed record, make one of `act`. */
export function oncePerMicrotask(act: () => void): () => void {
  let isPlanned = false
  return () => {
    if (isPlanned) return
    isPlanned = true
    queueMicrotask(() => {
      isPlanned = false
      act()
    })
  }
}
