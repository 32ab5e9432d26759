/*
 * The election of a primary among three instances, with the rules of docs/internals/replica-sets.md. It is the mode in which only
 * the standbys fence: an election may begin at any moment, and the former primary runs on. The lease only removes behaviours.
 *
 * A write is stored as the epoch of its primary. An instance may restart at any time, an order may arrive after later orders,
 * and one disk may be replaced by a copy that lacks its last write. MUTANT in the environment is a mutant's number; 0 is none.
 */
#define WRITES 2
#ifndef EPOCHS
#define EPOCHS 3
#endif
#define NONE 3

mtype = {
  one_seal_is_enough, seal_does_not_disconnect, seal_forgotten_at_restart, older_order_obeyed, any_sealed_log, position_only,
  epoch_before_fork, new_disk_counts, no_rewind, standby_of_other_epoch
};
hidden byte mutant;
c_decl { extern char *getenv(const char *); }
#define broken(m) (mutant == m)

#define DETACHED 0
#define STANDBY 1
#define PRIMARY 2
typedef Instance { byte role; byte source; byte promised; byte epoch; byte length; byte log[WRITES]; };
Instance at[3];

/* The replicated state, and the leader's answers to its seals. */
#define SEALING 0
#define PROMOTING 1
#define ACTIVE 2
byte phase = ACTIVE, epoch = 1, primary = 0;
byte parent[EPOCHS + 1], fork[EPOCHS + 1];
bool joining[3], sealed[3];
byte sealedEpoch[3], sealedLength[3];

/* An order to follow that has not arrived yet. */
byte lateTo = NONE, lateEpoch, lateSource;

/* What clients know, and the log with which the latest primary began. */
byte acked[WRITES], promoted = 1;
bool isReplaced;
hidden byte k, e, lost_acks, two_writers;

/* Sets e to the epoch in which a log ends (rule 4). */
inline epochOf(ofEpoch, ofLength) {
  e = ofEpoch;
  do
  :: !broken(epoch_before_fork) && fork[e] > ofLength -> e = parent[e]
  :: else -> break
  od
}

#define rank(i) ((broken(position_only) -> 0 : sealedEpoch[i]) * (WRITES + 1) + sealedLength[i])
#define counts(i) (sealed[i] && (!joining[i] || broken(new_disk_counts)))
#define outranks(i, j) (!counts(j) || rank(i) >= rank(j) || broken(any_sealed_log))
#define conclusive (counts(0) + counts(1) + counts(2) >= (broken(one_seal_is_enough) -> 1 : 2) || counts(primary))
#define streams(i) (at[i].role == STANDBY && at[at[i].source].role == PRIMARY && \
  (at[at[i].source].epoch == at[i].epoch || broken(standby_of_other_epoch)))

inline truncate(i, to) {
  do
  :: at[i].length > to -> at[i].length--; at[i].log[at[i].length] = 0
  :: else -> break
  od
}

inline startFollowing(i, ofEpoch, from) {
  at[i].promised = ofEpoch; at[i].epoch = ofEpoch; at[i].role = STANDBY; at[i].source = from
}

/* A rewind or a clone ends with the primary's whole log. */
inline copyFromPrimary(i) {
  for (k : 0 .. WRITES - 1) { at[i].log[k] = at[primary].log[k] };
  at[i].length = at[primary].length
}

proctype instance(byte i) {
end:
  do
  :: d_step { at[i].role == PRIMARY && at[i].length < WRITES -> at[i].log[at[i].length] = at[i].epoch; at[i].length++ }
  /* A standby stores the next write. If the primary made it in this epoch, its client is waiting, and may rely on all before it. */
  :: d_step { streams(i) && at[i].length < at[at[i].source].length ->
       two_writers = at[at[i].source].epoch < promoted;
       assert(!two_writers);
       at[i].log[at[i].length] = at[at[i].source].log[at[i].length];
       at[i].length++;
       if
       :: at[i].log[at[i].length - 1] == at[at[i].source].epoch -> for (k : 0 .. at[i].length - 1) { acked[k] = at[at[i].source].log[k] }; skip
       :: else
       fi }
  /* Rule 1. */
  :: d_step { at[i].role != DETACHED && !broken(seal_forgotten_at_restart) -> at[i].role = DETACHED; at[i].source = 0 }
  :: d_step { at[i].role == DETACHED && broken(seal_forgotten_at_restart) -> at[i].role = STANDBY }
  :: d_step { !isReplaced && at[i].length > 0 -> isReplaced = true; joining[i] = true;
       e = at[i].length - 1; truncate(i, e); at[i].role = DETACHED; at[i].source = 0; at[i].promised = 0;
       /* Orders name the disk. */
       sealed[i] = false; sealedEpoch[i] = 0; sealedLength[i] = 0;
       if :: lateTo == i -> lateTo = NONE; lateEpoch = 0; lateSource = 0 :: else fi;
       if :: phase == PROMOTING && primary == i -> phase = ACTIVE :: else fi }

  /* Rule 3. */
  :: d_step { phase == SEALING && !sealed[i] && at[i].role != PRIMARY ->
       at[i].promised = epoch;
       if :: !broken(seal_does_not_disconnect) -> at[i].role = DETACHED :: else fi;
       epochOf(at[i].epoch, at[i].length);
       sealed[i] = true; sealedEpoch[i] = e; sealedLength[i] = at[i].length }
  /* Rule 4. */
  :: d_step { phase == SEALING && conclusive && counts(i) && outranks(i, 0) && outranks(i, 1) && outranks(i, 2) ->
       phase = PROMOTING; primary = i; parent[epoch] = sealedEpoch[i]; fork[epoch] = sealedLength[i];
       for (k : 0 .. 2) { sealed[k] = false; sealedEpoch[k] = 0; sealedLength[k] = 0 }; skip }
  :: d_step { phase == PROMOTING && primary == i ->
       lost_acks = false;
       for (k : 0 .. WRITES - 1) { lost_acks = lost_acks || (acked[k] != 0 && acked[k] != at[i].log[k]) };
       assert(!lost_acks);
       at[i].role = PRIMARY; at[i].source = 0; at[i].epoch = epoch; promoted = epoch; phase = ACTIVE }

  /* Rule 6. The leader seals the instance first. */
  :: d_step { phase == ACTIVE && primary != i && at[i].role == DETACHED && lateTo == NONE &&
       at[primary].role == PRIMARY && at[primary].epoch == epoch ->
       at[i].promised = epoch;
       e = epoch;
       do
       :: e != at[i].epoch && e != 0 && parent[e] != at[i].epoch -> e = parent[e]
       :: else -> break
       od;
       if
       :: e == at[i].epoch || (e != 0 && at[i].length <= fork[e]) || broken(no_rewind) -> lateTo = i; lateEpoch = epoch; lateSource = primary
       :: else -> copyFromPrimary(i); startFollowing(i, epoch, primary)
       fi }
  :: d_step { lateTo == i ->
       if
       :: at[i].role == DETACHED && (lateEpoch >= at[i].promised || broken(older_order_obeyed)) -> startFollowing(i, lateEpoch, lateSource)
       :: else
       fi;
       lateTo = NONE; lateEpoch = 0; lateSource = 0 }
  /* Rule 5. */
  :: d_step { phase == ACTIVE && joining[i] && streams(i) && at[i].epoch == epoch && at[i].length == at[primary].length ->
       joining[i] = false }
  od
}

init {
  atomic {
    c_code { mutant = atoi(getenv("MUTANT")); };
    at[0].role = PRIMARY; at[0].epoch = 1; at[0].promised = 1;
    startFollowing(1, 1, 0); startFollowing(2, 1, 0);
    run instance(0); run instance(1); run instance(2)
  }
end:
  do
  :: d_step { phase != SEALING && epoch < EPOCHS -> epoch++; phase = SEALING }
  od
}
