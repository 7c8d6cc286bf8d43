"""Steer one device in Home Assistant, release it, and give way to manual overrides."""

from __future__ import annotations

import math
import time
from collections.abc import Set
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from market.agents.ports import DeviceError
from market.devices.home_assistant.api import EntityState, HomeAssistant
from market.devices.home_assistant.controls import Control, EntityWrite, restoring
from market.devices.home_assistant.first_values import FirstValues
from market.devices.home_assistant.own_writes import OwnWrites
from market.devices.home_assistant.read_back import WrittenEntities
from market.devices.home_assistant.release import (
    install_advice,
    is_outdated,
    package_problem,
    packaged_values,
    timer_id,
)
from market.devices.home_assistant.values import (
    AUTO,
    COOL,
    HEAT,
    HEAT_COOL,
    PRECISION,
    Value,
    Values,
    as_text,
    domain_of,
    is_same,
    shown,
)
from market.devices.home_assistant.wiring import Wiring, reach
from market.devices.links import BATTERY, CAR, MANUAL_OVERRIDE_S, LinkDown, ReadBack, device_label
from market.devices.plausibility import NOISE_W
from market.devices.remedies import in_addon
from wattloom.messages import Message, Text, joined

if TYPE_CHECKING:
    from market.households.household import Household

RENEW_EARLY_S: Final = 120
"""If a device's commands time out, they are renewed early enough to outlast the set point by this time, s."""

PAUSES_AN_HOUR: Final = 2
"""Maximum number of times an hour that a pause is written again after the charger has dropped it.

If the pause ends more often, somebody probably wants to charge.
"""

_HAND_DURATION: Final = f"{MANUAL_OVERRIDE_S // 3_600}:{MANUAL_OVERRIDE_S // 60 % 60:02}:00"
"""Timer duration that marks a manual override. No set point lasts as long, so a restarted agent knows it."""


class Steering:
    """Steers and releases one device, and detects manual overrides.

    Attributes
    ----------
    entities : what its entities show, and should show
    is_by_hand : a person or another controller has overridden the device
    is_handed_back : the last override of a thermostat has ended with the agent's own target
    """

    def __init__(self, api: HomeAssistant, wiring: Wiring, first: FirstValues) -> None:
        self._api = api
        self._device = wiring.device
        self._wiring = wiring
        self._first = first
        self._roles = {
            entity_id: wiring.profile.entities[name] for name, entity_id in wiring.entity_ids.items()
        }
        self._thermostats = {entity_id for entity_id in wiring.restored if domain_of(entity_id) == "climate"}
        self._sent: list[EntityWrite] | None = None
        self._lapses_at = math.inf
        self._own = OwnWrites(first, wiring.device)
        self._awaited: set[str] = set()  # entities that showed another value when we restored them
        self._is_releasing = False  # stays false in a dry run, which must write nothing
        self._paused_at = math.inf
        self._paused_again_at: list[float] = []
        self._timer: EntityState | None = None
        self._was_overridden = False
        self.entities = WrittenEntities(api, wiring)
        self.is_by_hand = False
        self.is_handed_back = False

    @property
    def notes(self) -> list[Message]:
        """Sentences on why the device counts as overridden.

        A wrong `normal` in the settings looks the same. A thermostat that is off needs no explanation.
        """
        now = self.entities.shown()
        if in_other_mode := self.entities.in_other_mode:
            unsteerable = (AUTO, HEAT_COOL, COOL if self._wiring.cools else HEAT)
            return [
                Message(
                    "%(entity)s is not steered in the mode %(mode)s, because it may both heat and cool, "
                    "or has no single target; choose another mode",
                    entity=entity_id,
                    mode=now[entity_id],
                )
                for entity_id in in_other_mode
                if now[entity_id] in unsteerable
            ]
        normal = self._wiring.fixed
        return [
            Message(
                "%(entity)s shows %(value)s, and %(normal)s is normal",
                entity=entity_id,
                value=as_text(now[entity_id]),
                normal=as_text(normal[entity_id]),
            )
            for entity_id in (self._abnormal() if self.is_by_hand else ())
        ]

    @property
    def warnings(self) -> list[Message]:
        """Sentences on what a release would not restore; the device is steered all the same."""
        packaged = packaged_values(self._wiring, self._first)
        warnings = self._doubts()
        if self._own.releases > 1:
            warnings.append(
                Message(
                    "the release of %(device)s is not confirmed, and is repeated; look at its mode in "
                    "its own app, and reload its integration",
                    device=device_label(self._device),
                )
            )
        if not is_outdated(self._timer, self._wiring, packaged):
            return warnings
        outdated = Message(
            "the automation that releases %(device)s is outdated; %(advice)s",
            device=device_label(self._device),
            advice=install_advice(),
        )
        found = [
            Message("%(entity)s to %(value)s", entity=k, value=as_text(v))
            for k, v in packaged.items()
            if k not in self._wiring.fixed
        ]
        if found:
            outdated = Message(
                "%(outdated)s. It will restore %(values)s; if that is not your value, set yours first",
                outdated=outdated,
                values=joined(found),
            )
        return [*warnings, outdated]

    def read(self) -> None:
        """Refresh the entities' states; raise `Misbehaves` if a written value has not shown in time."""
        self._refresh()
        self.is_by_hand = self.is_by_hand or self._was_overridden
        self._was_overridden = False
        self.entities.require_in_time()
        self._require_needs()

    def confirm(self, power_w: float | None, grid_w: float) -> None:
        """Compare the device's measured power with the last command, and repeat a lost command."""
        if self._is_steered:
            if (power_w or 0.0) > NOISE_W:
                self._pause_again()
        elif self._is_releasing and not self.entities.absent:
            self._follow_release(power_w, grid_w)

    def read_back(self, *, is_release: bool) -> ReadBack:
        """Return whether the entities show the last command. Showing their normal value does not prove it."""
        normal = self._normal
        if is_release:
            if self._awaited:
                return "pending"
            is_readable = all(each.entity_id for each in restoring(self._wiring, normal))
            return "shown" if is_readable and not self._own.entity_ids else "none"
        if self.entities.unconfirmed or self._sent == []:
            return "pending"
        writes = self._sent or ()
        taken = {each.entity_id: self.entities.expected.get(each.entity_id, each.value) for each in writes}
        is_new = any(not is_same(value, normal.get(entity_id)) for entity_id, value in taken.items())
        return "shown" if is_new and all(each.entity_id for each in writes) else "none"

    def apply(
        self, set_point: float, lasts_s: int, household: Household, degrees: str, indoor_c: float | None
    ) -> None:
        """Start the device's release timer, and perform the actions of the set point, if it has changed.

        Does nothing while the device is overridden by hand or unavailable.
        """
        self._refresh()
        if self.is_by_hand or self._was_overridden or self.entities.absent:
            return
        self._require_needs()
        self._require_package()
        control = Control(
            self._wiring, self._normal, self.entities.states, household, degrees, indoor_c, self._is_steered
        )
        if (writes := control.writes(set_point)) is None:
            self.release()
            return
        # Whatever these entities show, they may still have a value that the agent wrote earlier.
        left_over = self._own.entity_ids
        found = {k: v for k, v in self.entities.shown().items() if k not in left_over}
        self.entities.expected = found | self.entities.expected
        if writes != self._sent:
            self._note_writes(writes, set_point)
        self._call_timer("start", duration=lasts_s)
        is_due = time.monotonic() + lasts_s + RENEW_EARLY_S > self._lapses_at
        if writes == self._sent and not is_due:
            return
        self._sent = []
        started_at = time.monotonic()
        self._paused_at = started_at if self._device == CAR and not set_point else math.inf
        is_lapsing = self._wiring.profile.lasts_s is not None
        for write in writes:
            is_new = not write.entity_id or not is_same(
                write.value, self.entities.expected.get(write.entity_id)
            )
            if (is_new or (write.again and is_due)) and not self._write(write):
                return  # continue at the next renewal, so that a mode does not start before its power is set
            if is_lapsing and (not write.entity_id or (write.again and (is_new or is_due))):
                self._lapses_at = started_at + (self._wiring.profile.lasts_s or 0)
        self._sent = writes
        self._note_targets()

    def release(self) -> None:
        """Restore the entities if this or an earlier agent wrote them; the automation does the rest."""
        self._refresh()
        self._is_releasing = True
        if self._is_steered or self._is_timed or (self._own.needs_release and not self.is_by_hand):
            self._restore()

    def _note_writes(self, writes: list[EntityWrite], set_point: float) -> None:
        """Record both the new and the current values, in case the agent is killed before it writes."""
        values: dict[str, list[Value]] = {}
        expected = self.entities.expected
        for write in writes:
            if entity_id := write.entity_id:
                present = [expected[entity_id]] if entity_id in expected else self._own.values_of(entity_id)
                values.setdefault(entity_id, list(present)).append(write.value)
        self._own.note_writes(values, set_point)
        self._is_releasing = False
        self._awaited = set()

    def _pause_again(self) -> None:
        """Write the pause again if the car is charging.

        Some chargers drop a pause while their entity still shows it.
        """
        now = time.monotonic()
        recent = [each for each in self._paused_again_at if now - each < 3_600]
        if now - self._paused_at > self._wiring.profile.delay_s and len(recent) < PAUSES_AN_HOUR:
            self._paused_at, self._paused_again_at = now, [*recent, now]
            for write in self._sent or ():
                self._write(write)

    def _follow_release(self, power_w: float | None, grid_w: float) -> None:
        """Write a pending release, or check a written release once the readings can show its effect."""
        profile = self._wiring.profile
        if self._own.needs_release and not self.is_by_hand:
            self._restore()
        elif self._own.is_due(profile.delay_s + profile.reading_s):
            if self.is_by_hand:
                if not self._hidden_targets():
                    self._own.clear()
            elif self._device == BATTERY and self._own.is_still_followed(power_w or 0.0, grid_w):
                self._restore(again=self._normal.keys())
            elif self._unrestored() & self._own.entity_ids:
                self._restore(again=self._own.entity_ids)
            else:
                if self._own.entity_ids:  # nothing shows whether the first attempt has reached the device
                    self._restore(again=self._own.entity_ids)
                self._own.clear()

    def _restore(self, *, but: Set[str] = frozenset(), again: Set[str] = frozenset()) -> None:
        """Restore each entity that shows an abnormal value, and each entity that the agent has written.

        The entities in `but` are left unchanged. After the first release, an entity that shows its normal
        value is written only if it is in `again`.
        """
        normal, is_first = self._normal, not self._own.releases
        unconfirmed = self.entities.unconfirmed
        known = {k for k, v in self.entities.expected.items() if is_same(v, normal.get(k))} - unconfirmed
        due = unconfirmed | again | (self._own.entity_ids - known if is_first else set())
        is_certain = not unconfirmed and not self.entities.absent
        errors = list[DeviceError]()
        self._is_releasing = True
        self._awaited -= but
        try:
            for write in restoring(self._wiring, normal):
                if write.entity_id not in but and not self._put_back(write, due, errors):
                    is_certain = False
                    if self._device == BATTERY and write.entity_id:
                        break  # lifting a limit in a forced mode would make the battery run at full power
            is_whole = not errors and not self.entities.absent and self._unrestored() <= but
            if not is_whole:  # let the release automation finish the job
                self._call_timer("start", duration=60)  # only a running timer can finish
                self._call_timer("finish")
            if is_first or again:
                self._own.note_release()
            self._own.note_restored(known | but)
            self._note_read_backs()
            # Keep the timer running while an earlier value may still arrive or may be hidden.
            if is_whole and is_certain and not self._own.entity_ids:
                self._call_timer("cancel")
                self._own.note_read_back()
            elif is_whole and but:  # the timer would undo what a person has set
                self._call_timer("cancel")
        finally:
            self._forget()
        if errors:
            raise errors[0]

    def _put_back(self, write: EntityWrite, due: Set[str], errors: list[DeviceError]) -> bool:
        """Perform one action of a release if it is needed, and return whether that is done."""
        if write.entity_id in self.entities.absent:
            return False
        if write.entity_id and write.entity_id not in self._unrestored() | due:
            return True
        shows_other = self._unrestored() & {write.entity_id}
        try:
            is_done = self._write(write)
        except LinkDown:
            raise
        except DeviceError as error:
            errors.append(error)
            return False
        self._awaited |= shows_other
        return is_done

    def _note_read_backs(self) -> None:
        """Remove from the record each entity that was seen to change to its normal value."""
        if changed := self._awaited - self._unrestored() - set(self.entities.absent):
            self._awaited -= changed
            self._own.note_restored(changed)

    def _refresh(self) -> None:
        self._timer = self._api.find(timer_id(self._device))
        # Only a person changes a thermostat's mode, and the normal target of one mode is wrong in another.
        differing = self.entities.refresh() | self.entities.in_other_mode
        self._note_targets()
        if differing and self._is_timed:
            self._give_way(differing)
        elif not self._is_timed:  # the automation has released it, or is about to
            self._forget()
        self._note_read_backs()
        was_by_hand = self.is_by_hand
        is_ours = self._is_steered or self._is_timed or self._is_left_over
        self.is_by_hand = self._is_on_hold or self._was_overridden or (not is_ours and bool(self._abnormal()))
        self.is_by_hand |= bool(self.entities.in_other_mode)
        if not (is_ours or self.is_by_hand or self.entities.absent):
            self._note_first_values()
        if self._thermostats:
            self._follow_override(was_by_hand=was_by_hand, is_ours=is_ours)

    def _follow_override(self, *, was_by_hand: bool, is_ours: bool) -> None:
        """Note whether a thermostat has come back with the agent's target, or has one of the family's."""
        if was_by_hand or self.is_by_hand:
            self.is_handed_back = is_ours and not self.is_by_hand and bool(self._unrestored())
        if self.is_by_hand and not (is_ours or self._is_on_hold or self._hidden_targets()):
            self._own.clear()  # a person has chosen a target, so every later one is theirs too

    def _note_targets(self) -> None:
        """Record the target that each thermostat has confirmed, which it may have rounded."""
        for entity_id in self._thermostats & self._own.entity_ids - self.entities.unconfirmed:
            if self._is_steered and entity_id in self.entities.expected:
                self._own.note_only(entity_id, [self.entities.expected[entity_id]])

    def _hidden_targets(self) -> set[str]:
        """Return the thermostats that may come back with a target of the agent.

        They are in another mode, or turned down further than the agent would, as for an open window.
        """
        now = self.entities.shown()
        hidden = set()
        for entity_id in self._thermostats & self._own.entity_ids & self._normal.keys():
            target = now.get(entity_id, "unavailable")
            normal = float(self._normal[entity_id])
            sign = 1 if self._wiring.cools else -1
            if isinstance(target, str) or sign * (target - normal) > reach(normal) - PRECISION:
                hidden.add(entity_id)
        return hidden

    def _note_first_values(self) -> None:
        """Store the entities' current values as their normal ones, unless the agent has written to them."""
        if not (stored := self._first.of(self._device)).is_written:
            found = {k: v for k, v in self.entities.shown().items() if k not in self._wiring.fixed}
            self._first.put(self._device, replace(stored, values=found))

    def _give_way(self, changed: set[str]) -> None:
        """Yield to a manual override. If it ended the forced mode, restore the other entities at once."""
        now = self.entities.shown()
        normal = self._normal
        has_ended = all(
            is_same(now[each], normal.get(each))
            or (domain_of(each) == "select" and now[each] not in self._wiring.options(each))
            for each in changed
        )
        remains = any(not each.entity_id for each in self._sent or ()) or any(
            not is_same(self.entities.expected.get(each), normal[each]) for each in normal.keys() - changed
        )
        self._was_overridden = not self.entities.in_other_mode
        # An entity may return to its normal option while the device stays in a forced mode, so such an entity
        # is written too.
        kept = changed & self._unrestored()
        # If the agent left its pause in place, the car would not be charged in time.
        if not kept or (remains and (has_ended or self._device == CAR)):
            self._awaited |= changed
            self._restore(but=kept, again=changed - kept)
        elif remains:
            self._call_timer("start", duration=MANUAL_OVERRIDE_S)
            self._own.note_restored(changed)
        else:
            self._call_timer("cancel")
            if not self._hidden_targets():
                self._own.clear()
        self._timer = self._api.find(timer_id(self._device))
        self._forget()

    def _write(self, write: EntityWrite) -> bool:
        return self.entities.write(write, self._own.values_of(write.entity_id))

    def _require_needs(self) -> None:
        for entity_id, state in self.entities.states.items():
            if (needs := self._roles[entity_id].needs) and shown(state) not in (None, needs):
                raise self._not_steered(
                    Message(
                        "%(entity)s shows %(value)s; choose %(needed)s",
                        entity=entity_id,
                        value=as_text(shown(state)),
                        needed=needs,
                    )
                )

    def _require_package(self) -> None:
        if self._wiring.named.profile and (doubts := self._doubts()):
            raise self._not_steered(doubts[0])
        packaged = packaged_values(self._wiring, self._first)
        if problem := package_problem(self._api, self._timer, self._wiring, packaged):
            raise self._not_steered(problem)

    def _doubts(self) -> list[Message]:
        return [
            Message(
                "%(entity)s was found at %(value)s, which may be left over from steering: as a "
                "limit, 0 stops the device. Give it its usual value, or %(advice)s",
                entity=entity_id,
                value=as_text(value),
                advice=self._keeping_advice(entity_id),
            )
            for entity_id, value in self._normal.items()
            if entity_id not in self._wiring.fixed and self._wiring.is_doubtful(entity_id, value)
        ]

    def _keeping_advice(self, entity_id: str) -> Message:
        return in_addon(
            Message("choose “Pick devices anew” under “Set-up” to keep it"),
            otherwise=Message(
                "write that as first.%(role)s under [devices.home_assistant.%(device)s]",
                role=self._wiring.restored[entity_id],
                device=self._device,
            ),
        )

    def _not_steered(self, problem: Text) -> DeviceError:
        return DeviceError(
            "%(device)s is not steered: %(problem)s", device=device_label(self._device), problem=problem
        )

    def _call_timer(self, action: str, **data: int) -> None:
        self._api.call(f"timer.{action}", {"entity_id": timer_id(self._device), **data})

    def _forget(self) -> None:
        self.entities.forget()
        self._sent, self._lapses_at = None, math.inf

    def _unrestored(self) -> set[str]:
        now = self.entities.shown()
        return {each for each, value in self._normal.items() if not is_same(now.get(each, value), value)}

    def _abnormal(self) -> list[str]:
        """Return the entities that show that the device is not in its normal mode."""
        unrestored = self._unrestored()
        return [
            each for each in self._wiring.fixed if each in unrestored and not self._roles[each].is_set_point
        ]

    @property
    def _normal(self) -> Values:
        found = self._first.of(self._device).values
        return {k: v for k, v in found.items() if k in self._wiring.restored} | self._wiring.fixed

    @property
    def _is_steered(self) -> bool:
        return self._sent is not None

    @property
    def _is_left_over(self) -> bool:
        """Whether the agent has written to the device, and no entity shows a value set by somebody else."""
        now = self.entities.shown()
        is_explained = all(self._own.has_written(each, now[each]) for each in self._unrestored())
        return bool(self._own.entity_ids) and is_explained

    @property
    def _is_on_hold(self) -> bool:
        timer = self._timer
        return bool(timer and timer.state == "active" and timer.attributes.get("duration") == _HAND_DURATION)

    @property
    def _is_timed(self) -> bool:
        return self._timer is not None and self._timer.state == "active" and not self._is_on_hold
