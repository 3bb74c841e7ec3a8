# A whole guest in one boot sector, cheap enough for an emulator inside an emulator. It fills sector N of its
# disk with the number N, for N = 1, 2, ..., through the BIOS. On the serial port it prints:
#   B         at each boot; it then checks what earlier boots wrote, and continues after that
#   0000002a  after the write of that sector was acknowledged
#   I, D      before it stops for good: an I/O error, or a sector with wrong data
        .code16
        .set    READ, 0x42              # functions of int 0x13
        .set    WRITE, 0x43
        .set    BUFFER, 0x8000
        .set    WORDS, 128              # 32-bit words in a sector
        .set    SERIAL, 0x3f8

        xor     %ax, %ax
        mov     %ax, %ds
        mov     %ax, %es
        mov     %ax, %ss
        mov     $0x7c00, %sp
        cld
        sti
        mov     %dl, drive
        mov     $'B', %al
        call    put
        call    newline

        xor     %ebp, %ebp              # N
resume: inc     %ebp
        mov     %ebp, %eax
        mov     $READ, %bl
        call    disk
        cmpl    $0, BUFFER
        je      next
        call    compare
        jmp     resume

next:   mov     %ebp, %eax
        mov     $BUFFER, %di
        mov     $WORDS, %cx
        rep stosl
        mov     $WRITE, %bl
        call    disk
        call    report

        mov     %ebp, %eax              # The sector just written,
        call    verify
        imul    $0x9e3779b1, %ebp, %eax # an arbitrary earlier one,
        shr     $8, %eax
        xor     %edx, %edx
        div     %ebp
        lea     1(%edx), %eax
        call    verify
        lea     1(%ebp), %eax           # and the next, which only a twin of this guest could have written.
        mov     $READ, %bl
        call    disk
        xor     %eax, %eax
        call    compare

        inc     %ebp
        test    $3, %bp                 # Four sectors for each tick of the timer leave the host some time.
        jnz     next
        hlt
        jmp     next

# Reads sector EAX, which must hold its number.
verify: mov     $READ, %bl
        call    disk
# The buffer must be filled with EAX.
compare:
        mov     $BUFFER, %di
        mov     $WORDS, %cx
        repe scasl
        jne     wrong
        ret

# Runs function BL on sector EAX and the buffer.
disk:   pushal
        mov     %eax, sector
        mov     %bl, %ah
        xor     %al, %al
        mov     drive, %dl
        mov     $packet, %si
        int     $0x13
        popal
        jc      failed
        ret

wrong:  mov     $'D', %al
        jmp     stop
failed: mov     $'I', %al
stop:   call    put
        call    newline
        cli
        hlt

report: mov     $8, %cx
digit:  rol     $4, %ebp
        mov     %bp, %bx
        and     $15, %bx
        mov     digits(%bx), %al
        call    put
        loop    digit
newline:
        mov     $'\n', %al
put:    push    %ax
        mov     $SERIAL + 5, %dx
busy:   in      %dx, %al
        test    $0x20, %al              # Is the transmitter free?
        jz      busy
        pop     %ax
        mov     $SERIAL, %dx
        out     %al, %dx
        ret

digits: .ascii  "0123456789abcdef"
drive:  .byte   0
packet: .word   16, 1, BUFFER, 0        # its size, sectors, offset and segment of the buffer
sector: .quad   0

        .org    510
        .word   0xaa55
