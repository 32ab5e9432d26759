/** A clock that advances by 5 s whenever somebody waits, so that a polling loop ends at once. */
export function pollingClock() {
  let nowMs = 0;
  return {
    now: () => nowMs,
    after(_ms, run) {
      nowMs += 5_000;
      run();
    },
  };
}
